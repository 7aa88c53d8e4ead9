// The outside world of one job. Its steps run until the test finishes them, so a test needs no timing to decide what finishes first.
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { StepOptions, WorkflowContext } from 'orchd/queue';
import type { JobRecord, StorageAdapter } from 'orchd/storage';
import { atATime } from '../harness/at-a-time.js';
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { KillableWorker } from './killable-worker.js';
import { MINUTE } from './race-program.js';

/** A worker without traffic for this many turns of the event loop is waiting for the clock. */
const IDLE_TURNS = 25;
const MAX_POLLS = 3;
const MAX_REPORTS = 3;
const SERVER_PATIENCE_MS = 60_000;

export interface Play {
  readonly stage: Stage;
  readonly program: string;
  /** Rejects with the first difference from what is promised. */
  run(): Promise<void>;
}

/** Resolves with a report for each of the first few seeds that fail. On a server, the programs run concurrently, because they mostly wait. */
export async function playAll(programs: number, create: (random: SeededRandom) => Play): Promise<string[]> {
  const seeds = Array.from({ length: Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? programs) }, (_, i) => commitSeed() + i);
  const reports: string[] = [];
  await atATime(8, seeds, async (seed) => {
    if (reports.length >= MAX_REPORTS) return;
    const play = create(new SeededRandom(seed));
    const { worker, history } = play.stage;
    await worker.start();
    try {
      await play.run();
    } catch (error) {
      reports.push(`ORCHD_TEST_SEED=${seed}: ${(error as Error).message}\n${play.program}\n${history.join(', ')}`);
    } finally {
      await worker.stop();
    }
    if (worker.clock.pendingTimers > 0) reports.push(`ORCHD_TEST_SEED=${seed}: a timer has leaked`);
  });
  return reports;
}

/** The calls of one delivery. */
export interface StageCalls {
  readonly ctx: WorkflowContext;
  /** After this has fired, the handler stands for a dead process, and what it sees does not count. */
  readonly killed: AbortSignal;
  /** `result` is called when the test has finished the step. */
  step(this: void, name: string, result?: () => unknown, options?: StepOptions): Promise<unknown>;
  child(this: void, name: string): ReturnType<WorkflowContext['children']>;
}

export interface Script {
  readonly hasAttempts: boolean;
  handle(calls: StageCalls): Promise<unknown>;
  onStepStart(name: string): void;
}

export class Stage {
  readonly worker: KillableWorker;
  /** What the test and the job have done, for the report of a failure. */
  readonly history: string[] = [];
  /** The steps whose value a handler has received. */
  readonly resolved = new Set<string>();
  readonly startedAt: number;
  readonly backoffMs: number;
  readonly #running = new Map<string, { attempt: number; wake: () => void }>();
  readonly #finished = new Set<string>();
  readonly #failedAttempts = new Map<string, number>();

  constructor(
    id: string,
    private readonly script: Script,
    random: SeededRandom,
    server: StorageAdapter | undefined,
  ) {
    this.backoffMs = server ? 50 : 3000;
    const steps = script.hasAttempts ? { maxAttempts: 100, backoff: { delayMs: this.backoffMs } } : undefined;
    const workflow = { handle: (ctx: WorkflowContext, killed: AbortSignal) => this.#handle(ctx, killed), options: () => ({ steps }) };
    this.worker = new KillableWorker(id, workflow, random, server);
    this.startedAt = this.now();
  }

  now(): number {
    return this.worker.server ? Date.now() : this.worker.clock.wallMs();
  }

  running(): string[] {
    return [...this.#running.keys()];
  }

  async job(): Promise<JobRecord> {
    return (await this.worker.storage.get(this.worker.id))!;
  }

  /** The step returns, now and whenever it runs again. */
  finish(name: string): void {
    this.history.push(`FINISH ${name}`);
    this.#finished.add(name);
    this.#running.get(name)?.wake();
  }

  /** The running attempt throws, now and whenever it runs again. */
  fail(name: string): void {
    this.history.push(`FAIL ${name}`);
    const running = this.#running.get(name);
    this.#failedAttempts.set(name, this.script.hasAttempts ? (running?.attempt ?? 1) : Infinity);
    running?.wake();
  }

  async tick(ms: number): Promise<void> {
    // If the clock moved during a claim, the time of that delivery would stay behind it.
    await setImmediate();
    if (ms > 1) this.history.push('tick');
    this.worker.clock.advance(ms);
  }

  kill(): void {
    this.history.push('KILL');
    this.worker.kill();
  }

  signal(name: string): Promise<unknown> {
    return this.#atItsOwnTime(`SIGNAL ${name}`, () => this.worker.queue.signal(this.worker.id, name));
  }

  /** Resolves with undefined if the child of this call has not been enqueued. */
  async claimChild(name: string): Promise<JobRecord | undefined> {
    const request = { queue: `${this.worker.id}-${name}`, limit: 1, owner: 'test', leaseMs: 600 * MINUTE, waitMs: 0 };
    return (await this.worker.storage.claim(request))[0];
  }

  finishChild(name: string, child: JobRecord, state: 'done' | 'dead' = 'done'): Promise<unknown> {
    const { storage } = this.worker;
    return this.#atItsOwnTime(`CHILD ${name} ${state}`, () =>
      state === 'done' ? storage.ack(child) : storage.nack(child, { code: 'failed', message: 'down' }, { dead: true }),
    );
  }

  /** Lets the worker do all that it can do without the clock. */
  async settle(): Promise<void> {
    const { worker } = this;
    for (let idle = 0, { traffic } = worker; idle < (worker.server ? 5 : IDLE_TURNS); idle++) {
      await worker.turn();
      if (traffic !== worker.traffic) [idle, traffic] = [0, worker.traffic];
    }
  }

  /** Throws unless `missing` returns nothing within `withinMs` of the manual clock, which moves only while the worker is idle. */
  async until(withinMs: number, missing: () => unknown): Promise<void> {
    const { server } = this.worker;
    let deadline = this.now() + (server ? SERVER_PATIENCE_MS : withinMs);
    let polls = 0;
    for (let problem = await missing(); problem; problem = await missing()) {
      await this.settle();
      if (server ? this.now() < deadline : !(await missing())) continue;
      const { state, runAt, error } = await this.job();
      if (this.now() >= deadline) throw new Error(`the job is ${state}, and ${problem as string} ${error?.message ?? ''}`);
      // The children of one call among several are polled, so the job can need the time until its next poll in addition.
      const isPolling = state === 'delayed' && (await this.worker.queue.get(this.worker.id))!.waitsFor === 'children';
      const pollMs = isPolling && runAt - this.now() <= 10 * MINUTE ? runAt - this.now() : 0;
      if (pollMs > 0 && ++polls <= MAX_POLLS) deadline += pollMs;
      await this.tick(Math.max(pollMs, 1000));
    }
  }

  /** Events in the same millisecond would have no order. */
  async #atItsOwnTime(event: string, act: () => Promise<unknown>): Promise<void> {
    const pass = (): Promise<void> => (this.worker.server ? setTimeout(2) : this.tick(1));
    await pass();
    this.history.push(event);
    await act();
    await pass();
  }

  #handle(ctx: WorkflowContext, killed: AbortSignal): Promise<unknown> {
    this.history.push(`\n  delivery ${ctx.epoch}`);
    return this.script.handle({
      ctx,
      killed,
      step: (name, result, options) => {
        const step = ctx.step(name, ({ attempt }) => this.#runStep(name, attempt, killed).then(result), options);
        step.then(() => this.resolved.add(name)).catch(() => undefined);
        return step;
      },
      child: (name) => ctx.children(name, [{ type: 'child', queue: `${this.worker.id}-${name}`, maxAttempts: 1 }]),
    });
  }

  async #runStep(name: string, attempt: number, killed: AbortSignal): Promise<void> {
    const hasFailed = (): boolean => attempt <= (this.#failedAttempts.get(name) ?? 0);
    killed.throwIfAborted();
    this.history.push(`start ${name}`);
    this.script.onStepStart(name);
    if (!hasFailed() && !this.#finished.has(name)) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const wake = (): void => {
        this.#running.delete(name);
        killed.removeEventListener('abort', wake);
        resolve();
      };
      this.#running.set(name, { attempt, wake });
      killed.addEventListener('abort', wake);
      await promise;
    }
    killed.throwIfAborted();
    if (hasFailed()) throw new Error(`${name} failed`);
  }
}

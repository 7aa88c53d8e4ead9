// Runs generated races on real worker pools that are late and get killed, and compares every winner in every delivery with the model.
import { setImmediate, setTimeout } from 'node:timers/promises';
import { HandlerRegistry, QueueService, WorkerPool, type WorkflowContext } from 'orchd/queue';
import { OrchdError, type StorageAdapter } from 'orchd/storage';
import { MemoryStorageAdapter } from 'orchd/storage/memory';
import { StallingClock, until } from '../../libs/queue/src/worker-pool/pool.fixture.js';
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { generateRaces, HOUR, MINUTE, modelOf, runNode, waitsOf, type Node, type Wait } from './race-program.js';

const SILENT = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const CALLS = new Set<unknown>('enqueue ack release nack save saved signals get'.split(' '));

/**
 * Resolves with the differences from the model. A real storage has no manual clock, so its programs wait only for signals, whose order alone
 * decides the winners.
 */
export async function exploreRaces(programs: number, storage?: StorageAdapter): Promise<string[]> {
  const count = Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? programs);
  for (let seed = commitSeed(); seed < commitSeed() + count; seed++) {
    const random = new SeededRandom(seed);
    const program = generateRaces(random, storage ? ['signal'] : ['signal', 'signal', 'timeout', 'sleep', 'children']);
    const lateHours = new Set([1, 2, 3, 4, 5].filter(() => random.next() < 0.4));
    const worksIn = (hour: number): boolean => !lateHours.has(hour);
    const expected = await modelOf(program, worksIn);
    const run = new RaceRun(`races-${seed}`, program, random, storage);
    await run.play(worksIn);
    const problems = [...run.seen].filter(([id, value]) => value !== expected.get(id));
    if (problems.length > 0 || !run.seen.some(([id]) => id === program.id)) {
      const found = problems.map(([id, value]) => `${id} was ${value} instead of ${expected.get(id)}`).join('\n') || 'it has not finished';
      return [`ORCHD_TEST_SEED=${seed}, late in the hours ${[...lateHours].join()}\n${found}\n${JSON.stringify(program)}`];
    }
  }
  return [];
}

interface Worker {
  readonly pool: WorkerPool;
  isKilled: boolean;
}

class RaceRun {
  readonly seen: [id: string, value: string][] = [];
  readonly #clock = new StallingClock();
  readonly #storage: StorageAdapter;
  readonly #queue: QueueService;
  #worker!: Worker;
  #kills = 3;

  constructor(
    private readonly id: string,
    private readonly program: Node,
    private readonly random: SeededRandom,
    private readonly server: StorageAdapter | undefined,
  ) {
    this.#storage = server ?? new MemoryStorageAdapter({ clock: this.#clock, random: () => 0 });
    this.#queue = new QueueService(this.#storage, new HandlerRegistry(), { log: SILENT }, null);
  }

  async play(worksIn: (hour: number) => boolean): Promise<void> {
    const { id, server } = this;
    if (!server) await this.#storage.open();
    await this.#queue.enqueue({ id, queue: id, type: 'main', backoff: { baseMs: 0 } });
    this.#startWorker();
    try {
      const waits = waitsOf(this.program).sort((a, b) => (a.ms % HOUR) - (b.ms % HOUR));
      for (let hour = 0; hour < 100 && (await this.#work(hour, worksIn)); hour++) await this.#passHour(hour, waits);
      if (server) await until(async () => (await this.#rest()).finishedAt !== null, 'the job to finish');
    } finally {
      await this.#worker.pool.finish();
      if (!server) await this.#storage.close();
    }
  }

  /** Lets the worker do all that it can. Resolves with false if the job needs nothing more. */
  async #work(hour: number, worksIn: (hour: number) => boolean): Promise<boolean> {
    if (!worksIn(hour)) return true;
    await this.#queue.resume(this.id);
    const { finishedAt } = await this.#rest();
    await this.#queue.pause(this.id);
    if (!this.server || hour < 7) return finishedAt === null;
    await this.#queue.resume(this.id);
    return false;
  }

  /** Replaces killed workers, and resolves with the job once it is waiting or has finished. */
  async #rest() {
    for (;;) {
      await (this.server ? setTimeout(2) : setImmediate());
      if (this.#worker.isKilled) await this.#replaceWorker();
      const job = (await this.#storage.get(this.id))!;
      if (job.finishedAt !== null || (job.state === 'delayed' && (this.server ?? job.runAt > this.#clock.wallMs()))) return job;
    }
  }

  async #passHour(hour: number, waits: readonly Wait[]): Promise<void> {
    let passedMs = 0;
    for (const { kind, id, ms } of waits) {
      this.#clock.advance((ms % HOUR) - passedMs);
      passedMs = ms % HOUR;
      if (kind === 'signal' && ms > hour * HOUR && ms < (hour + 1) * HOUR) await this.#queue.signal(this.id, id);
      const request = { queue: `${this.id}-children`, limit: 1, owner: 'test', leaseMs: MINUTE, waitMs: 0 };
      if (kind === 'children') for (const child of await this.#storage.claim(request)) await this.#storage.ack(child);
    }
    this.#clock.advance(HOUR - passedMs);
    if (hour === 5) await this.#queue.signal(this.id, 'last');
  }

  async #replaceWorker(): Promise<void> {
    await this.#worker.pool.finish();
    const job = (await this.#storage.get(this.id))!;
    if (job.state === 'active') await this.#storage.release(job, { inMs: 0 });
    this.#startWorker();
  }

  #startWorker(): void {
    const registry = new HandlerRegistry();
    registry.register('main', (_, ctx) => this.#handle(ctx), { queue: this.id, steps: this.random.next() < 0.5 ? {} : undefined });
    const travel = (): void => {
      if (this.#kills > 0 && !worker.isKilled && this.random.next() < 0.02) worker.isKilled = this.#kills-- > 0;
      if (worker.isKilled) throw new OrchdError('not_open', 'the process has been killed');
    };
    const storage = new Proxy(this.#storage, {
      get: (target, name) => {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== 'function') return member;
        const call = (...args: unknown[]): unknown => Reflect.apply(member, target, args);
        if (!CALLS.has(name)) return call;
        return (...args: unknown[]) =>
          Promise.resolve()
            .then(travel)
            .then(() => call(...args))
            .finally(travel);
      },
    });
    const clock = this.server ? undefined : this.#clock;
    const pool = new WorkerPool(storage, registry, { queues: { [this.id]: 1 }, shutdownGraceMs: 0, schedules: false, clock, log: SILENT });
    const worker: Worker = (this.#worker = { pool, isKilled: false });
    // A queue registers with its pool, for which it enqueues the children.
    new QueueService(storage, registry, { remoteTypes: ['child'], log: SILENT }, pool);
    pool.start();
  }

  #handle(ctx: WorkflowContext): Promise<unknown> {
    const wait = ({ kind, id, ms }: Wait): Promise<unknown> => {
      if (kind === 'sleep') return ctx.sleep(id, ms);
      if (kind === 'children') return ctx.children(id, [{ type: 'child', queue: `${this.id}-children`, delayMs: ms }]);
      return ctx.waitForSignal(id, kind === 'timeout' ? { timeoutMs: ms } : {});
    };
    const calls = { race: ctx.race, step: ctx.step, wait: wait as (wait: Wait) => Promise<void> };
    return runNode(this.program, calls, (id, value) => this.seen.push([id, JSON.stringify(value)]));
  }
}

import type { WorkflowContext } from '../handler/durable-context.js';
import type { HandlerOptions } from '../handler/handler.js';
import type { JobRequest } from '../job/job-request.js';
import type { Job } from '../job/job.js';
import type { WorkerPoolOptions } from '../worker-pool/pool-options.js';
import { PoolFixture, turns, until } from '../worker-pool/pool.fixture.js';

export const HOUR = 3_600_000;

/** A signal, a signal with its value, or a time to pass. */
type Move = string | [string, unknown] | number;

export function latch(): { promise: Promise<void>; open: () => void } {
  const { promise, resolve: open } = Promise.withResolvers<void>();
  return { promise, open };
}

/** One job, whose handler can be replaced between its deliveries. */
export class Workflow {
  /** What the steps have done. */
  readonly ran: string[] = [];
  id!: string;
  handler!: (ctx: WorkflowContext) => unknown;

  private constructor(readonly f: PoolFixture) {}

  static async create(options?: WorkerPoolOptions): Promise<Workflow> {
    const f = await PoolFixture.create(options);
    f.pool.start();
    return new Workflow(f);
  }

  async start(handler: Workflow['handler'], options?: HandlerOptions, request?: Partial<JobRequest>): Promise<this> {
    this.handler = handler;
    this.f.registry.register('main', (_, ctx) => this.handler(ctx), options);
    this.id = await this.f.enqueue('main', request);
    return this;
  }

  /** Returns a step's function that fails in its first `failures` runs. */
  work(name: string, failures = 0, error: unknown = new Error(`${name} is down`)): () => string {
    return () => {
      this.ran.push(name);
      if (this.ran.filter((each) => each === name).length <= failures) throw error;
      return name;
    };
  }

  /** Resolves with the job when it has finished or waits for a later time. */
  async settled(): Promise<Job> {
    await until(async () => {
      const { state, runAt, finishedAt } = await this.f.record(this.id);
      return finishedAt !== null || (state === 'delayed' && runAt > this.f.clock.wallMs());
    }, 'the job to settle');
    await turns();
    return (await this.f.queue.get(this.id))!;
  }

  /** Advances the clock to the job's next delivery, and returns by how much. */
  async skipWait(): Promise<number> {
    const ms = (await this.settled()).runAt - this.f.clock.wallMs();
    this.f.clock.advance(ms);
    return ms;
  }

  async make(move: Move): Promise<void> {
    if (typeof move === 'number') return this.f.clock.advance(move);
    const [name, value] = typeof move === 'string' ? [move] : move;
    await this.f.queue.signal(this.id, name, value);
  }

  /** Makes each move when the job and its children have reacted to the one before. */
  async play(moves: readonly Move[]): Promise<Job> {
    for (const move of moves) {
      await this.settled();
      await this.make(move);
      await turns(10);
    }
    return this.settled();
  }

  async finish(): Promise<Job> {
    while ((await this.settled()).finishedAt === null) await this.skipWait();
    return this.settled();
  }

  warnings(pattern: RegExp): string[] {
    return this.f.logged.filter((line) => pattern.test(line));
  }
}

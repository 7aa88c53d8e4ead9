// A worker pool for one job. It is killed at random requests and responses of its storage, and replaced by a new one.
import { setImmediate, setTimeout } from 'node:timers/promises';
import { HandlerRegistry, QueueService, WorkerPool, type HandlerOptions, type WorkflowContext } from 'orchd/queue';
import { OrchdError, type StorageAdapter } from 'orchd/storage';
import { MemoryStorageAdapter } from 'orchd/storage/memory';
import { StallingClock } from '../../libs/queue/src/worker-pool/pool.fixture.js';
import type { SeededRandom } from '../harness/seeded-random.js';

const SILENT = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const CALLS = new Set<unknown>('enqueue ack release nack save saved signals get'.split(' '));
const DAY = 86_400_000;

export interface Workflow {
  /** `killed` fires when the worker that runs this delivery is killed. */
  handle(ctx: WorkflowContext, killed: AbortSignal): Promise<unknown>;
  /** Each new worker asks for the handler's options. */
  options(): HandlerOptions;
}

export class KillableWorker {
  /** The clock of the storage and the pool, unless there is a server. */
  readonly clock = new StallingClock();
  readonly storage: StorageAdapter;
  readonly queue: QueueService;
  /** Counts the requests and responses so far. */
  traffic = 0;
  /** Suspends the random kills. */
  isSpared = false;
  #pool!: WorkerPool;
  #life!: AbortController;
  #kills = 3;

  /** `id` is the id of the job, and the name of its queue. */
  constructor(
    readonly id: string,
    private readonly workflow: Workflow,
    private readonly random: SeededRandom,
    readonly server: StorageAdapter | undefined,
  ) {
    this.storage = server ?? new MemoryStorageAdapter({ clock: this.clock, random: () => 0 });
    this.queue = new QueueService(this.storage, new HandlerRegistry(), { log: SILENT }, null);
  }

  async start(): Promise<void> {
    if (!this.server) await this.storage.open();
    await this.queue.enqueue({ id: this.id, queue: this.id, type: 'main', backoff: { baseMs: 0 } });
    this.#startPool();
  }

  kill(): void {
    this.#life.abort();
  }

  /** Lets the pool work for a moment, and replaces it if it has been killed. */
  async turn(): Promise<void> {
    await (this.server ? setTimeout(2) : setImmediate());
    if (!this.#life.signal.aborted) return;
    await this.#pool.finish();
    const job = (await this.storage.get(this.id))!;
    if (job.state === 'active') await this.storage.release(job, { inMs: 0 });
    this.#startPool();
  }

  async stop(): Promise<void> {
    this.kill();
    await this.#pool.finish();
    if (!this.server) await this.storage.close();
  }

  #startPool(): void {
    const life = (this.#life = new AbortController());
    const registry = new HandlerRegistry();
    const options = { queue: this.id, timeoutMs: DAY, ...this.workflow.options() };
    registry.register('main', (_, ctx) => this.workflow.handle(ctx, life.signal), options);
    const storage = this.#connect(life);
    const clock = this.server ? undefined : this.clock;
    const settings = { queues: { [this.id]: 1 }, leaseMs: DAY, shutdownGraceMs: 0, schedules: false };
    this.#pool = new WorkerPool(storage, registry, { ...settings, clock, log: SILENT });
    // A queue registers with its pool, for which it enqueues the children.
    new QueueService(storage, registry, { remoteTypes: ['child'], log: SILENT }, this.#pool);
    this.#pool.start();
  }

  #connect(life: AbortController): StorageAdapter {
    const travel = async (): Promise<void> => {
      this.traffic++;
      // A memory storage answers at once, which would hide races.
      for (let turns = this.random.between(0, 2); turns > 0; turns--) await setImmediate();
      if (!life.signal.aborted && !this.isSpared && this.random.next() < 0.02 && this.#kills-- > 0) life.abort();
      if (life.signal.aborted) throw new OrchdError('not_open', 'the process has been killed');
    };
    return new Proxy(this.storage, {
      get: (target, name) => {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== 'function') return member;
        const call = (...args: unknown[]): unknown => Reflect.apply(member, target, args);
        if (!CALLS.has(name)) return call;
        return (...args: unknown[]) =>
          travel()
            .then(() => call(...args))
            .finally(travel);
      },
    });
  }
}

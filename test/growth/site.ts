import { setImmediate } from 'node:timers/promises';
import { createQueue, HandlerRegistry, QueueService, WorkerPool, type HandlerOptions, type Queue } from 'orchd';
import { RemoteWorkers } from '@orchd/queue/internal';
import type { JobRecord, NewJob, StorageAdapter } from '@orchd/storage/core';
import { ManualClock } from '@orchd/storage/testing';
import { serveApi } from '../../apps/orchd/src/http/embedded-api.js';
import { CALLS, type CallName } from '../../libs/storage/src/remote-protocol/protocol.js';

/** The backlog of the queue `own`, the backlog of another queue, the finished jobs, and the number of queues. */
export const DIMENSIONS = ['own', 'other', 'finished', 'queues'] as const;
export type Dimension = (typeof DIMENSIONS)[number];

export const JOB = { queue: 'own', type: 'noop' };
/** The payload of the jobs that make up the size. */
export const FILLER = JSON.stringify('x'.repeat(200));
export const HOUR_MS = 3_600_000;
/** The ids of its runs sort before `order-`, so a scan that does not stop after the runs reads those jobs. */
export const SCHEDULED_TYPE = 'billing';
const FAILURE = { code: 'failed', message: 'no' } as const;
const ignore = (): void => undefined;
const log = { debug: ignore, log: ignore, warn: ignore, error: ignore };

/** A queue without workers and its HTTP API. Five jobs wait in the queue `small`, and the queue `idle` is empty. */
export class Site {
  #steps = 0;

  private constructor(
    readonly storage: StorageAdapter,
    readonly queue: Queue,
    private readonly api: Awaited<ReturnType<typeof serveApi>>,
  ) {}

  static async open(storage: StorageAdapter): Promise<Site> {
    const queue = await createQueue({ adapter: storage, log });
    const remoteWorkers = new RemoteWorkers(storage, queue.registry, queue, null, { log });
    const api = await serveApi({ queue, storage, remoteWorkers, log }, { identify: () => ({ name: 'ada', scopes: ['read', 'operate'] }) });
    await queue.enqueueMany(Array.from({ length: 5 }, () => ({ ...JOB, queue: 'small' })));
    await queue.enqueueMany(Array.from({ length: 2 }, () => ({ ...JOB, queue: 'grouped', group: { key: 'acme', limit: 1 } })));
    return new Site(storage, queue, api);
  }

  async close(): Promise<void> {
    await this.api.close();
    await this.queue.close();
  }

  /** Adds 30 queues or 1,200 jobs, of which a tenth is delayed or dead. Ten steps exceed the largest budget of a scan, which is 10,000 jobs. */
  async grow(dimension: Dimension): Promise<void> {
    const step = this.#steps++;
    const idOf = (i: number) => (i % 2 === 1 ? `order-${step}-${i}` : undefined);
    const add = (length: number, options: (i: number) => Partial<NewJob>) =>
      this.storage.enqueue(Array.from({ length }, (_, i) => ({ ...JOB, id: idOf(i), payload: FILLER, ...options(i) })));
    if (dimension === 'queues') await add(300, (i) => ({ queue: `tenant-${step}-${i % 30}` }));
    else if (dimension !== 'finished') await add(1200, (i) => ({ queue: dimension, delayMs: i % 10 === 0 ? HOUR_MS : 0 }));
    else {
      await add(1200, () => ({}));
      for (let jobs = await this.claim(100); jobs.length > 0; jobs = await this.claim(100))
        await Promise.all(jobs.map((job, i) => (i % 10 === 0 ? this.storage.nack(job, FAILURE, { dead: true }) : this.storage.ack(job))));
    }
  }

  claim(limit = 1): Promise<readonly JobRecord[]> {
    return this.storage.claim({ queue: 'own', types: [JOB.type], limit, owner: 'growth', leaseMs: HOUR_MS });
  }

  /** Resolves with the id of a new job of the queue `own` in this state. */
  async job(state: 'ready' | 'delayed' | 'done' | 'dead'): Promise<string> {
    const { id } = await this.queue.enqueue({ ...JOB, delayMs: state === 'delayed' ? HOUR_MS : 0 });
    if (state === 'ready' || state === 'delayed') return id;
    const job = (await this.claim())[0]!;
    await (state === 'done' ? this.storage.ack(job) : this.storage.nack(job, FAILURE, { dead: true }));
    return job.id;
  }

  async get(path: string, headers: Record<string, string> = {}): Promise<void> {
    const response = await this.api.fetch(new Request(`http://127.0.0.1${path}`, { headers }));
    const text = await response.text();
    if (!response.ok) throw new Error(`GET ${path} responded with ${response.status}: ${text}`);
  }

  /** Starts a worker for the queue `idle`, lets some seconds pass on its clock, calls `use`, and stops the worker. */
  async withWorker(
    seconds: number,
    use?: (queue: QueueService, processId: string) => Promise<unknown>,
    schedules?: HandlerOptions['schedules'],
  ): Promise<void> {
    const clock = new ManualClock(Date.now());
    const { storage, settled } = tracked(this.storage);
    const registry = new HandlerRegistry(log);
    registry.register(JOB.type, ignore);
    if (schedules) registry.register(SCHEDULED_TYPE, ignore, { queue: 'idle', schedules });
    const pool = new WorkerPool(storage, registry, { queues: { idle: { workers: 1 } }, clock, log, random: () => 0 });
    const queue = new QueueService(storage, registry, { log }, pool);
    pool.start();
    try {
      await settled();
      for (let i = 0; i < seconds; i++) {
        clock.advance(1000);
        await settled();
      }
      await use?.(queue, (await queue.fleet.processes())[0]!.id);
    } finally {
      queue.onModuleDestroy();
      await pool.finish();
    }
  }
}

/** `settled` resolves when no call is pending except for claims, which wait for jobs. */
function tracked(adapter: StorageAdapter): { storage: StorageAdapter; settled: () => Promise<void> } {
  const pending: unknown[] = [];
  const storage = new Proxy(adapter, {
    get(target, name: CallName): unknown {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        const result: unknown = member.apply(target, args);
        if (name in CALLS && name !== 'claim') pending.push(result);
        return result;
      };
    },
  });
  const settled = async (): Promise<void> => {
    do {
      await Promise.allSettled(pending.splice(0));
      await setImmediate();
    } while (pending.length > 0);
  };
  return { storage, settled };
}

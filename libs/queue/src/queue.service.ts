import { setImmediate } from 'node:timers/promises';
import { Logger, type OnModuleDestroy, type Type } from '@nestjs/common';
import {
  checkNewJob,
  hasCode,
  InvalidArgumentError,
  LIMITS,
  OrchdError,
  refuseUnknownOptions,
  systemClock,
  type EnqueueOutcome,
  type JobCounts,
  type ListQuery,
  type NewJob,
  type QueueCounts,
  type StorageAdapter,
  type Transaction,
  type TransactionOption,
} from '@orchd/storage';
import type { HandlerOptions } from './handler/handler.js';
import type { HandlerRegistry } from './handler/handler.registry.js';
import { declaredOptions } from './handler/handler-metadata.js';
import { integerOption } from './integer-option.js';
import { toNewJob, type JobDefaults, type JobRequest } from './job/job-request.js';
import type { JobRequestOf } from './job/job-types.js';
import { JobWatch } from './job/job-watch.js';
import { toBriefJob, toJob, type Job, type JobList } from './job/job.js';
import { Schedules } from './schedule/schedules.js';
import type { PoolSnapshot } from './worker-pool/pool-snapshot.js';
import type { UnservedJobs } from './worker-pool/unserved-jobs.js';
import type { WorkerPool } from './worker-pool/worker-pool.js';

/** What stands in for what a request leaves out; a handler's own options come between. */
export interface QueueOptions {
  /** Default 12: with the delays below a job outlasts an outage of half an hour. */
  readonly maxAttempts?: number;
  /** Default 10. */
  readonly maxRequeues?: number;
  /** Delay before the second attempt, doubled before each further one; ms, default 1000. */
  readonly retryBaseMs?: number;
  /** The delay grows up to this; ms, default one hour. */
  readonly retryCapMs?: number;
  /**
   * Classes with `@JobHandler` that other processes run. Jobs for them are taken here with the queue, attempts and backoff that their decorators
   * declare. No instance of them is made here.
   */
  readonly remoteHandlers?: readonly Type[];
}

export interface ProcessStats extends PoolSnapshot {
  /** Jobs this process has enqueued since it started. */
  readonly submitted: number;
}

export interface QueueStats extends ProcessStats {
  /** Jobs kept in the storage, of all processes, by state. */
  readonly counts: JobCounts;
}

/** Of a batch, in one turn of the event loop. */
const JOBS_PER_TURN = 100;

const NO_OPTIONS: HandlerOptions = {};

const NO_WORKERS: PoolSnapshot = {
  workers: { configured: 0, healthy: 0, busy: 0, replaced: 0, zombies: 0, longestRunMs: 0 },
  retried: 0,
  requeued: 0,
  staleRejected: 0,
};

/**
 * The way in for jobs, and the way to look at them. Every promise may reject with the codes of `StorageAdapter`; `enqueue` and `redrive`
 * reject `draining` once the application shuts down and no handler runs any more, everything else works as long as the storage is open.
 */
export class QueueService implements OnModuleDestroy {
  /** Schedules that are made at run time, beside those that handlers declare. */
  readonly schedules: Schedules;
  readonly #defaults: JobDefaults;
  /** Options by type. */
  readonly #remote: ReadonlyMap<string, HandlerOptions>;
  readonly #watch: JobWatch;
  #submitted = 0;
  #draining = false;

  /** @param pool the workers of this process, if it has any: then it refuses jobs that none of them could do */
  constructor(
    private readonly storage: StorageAdapter,
    private readonly registry: HandlerRegistry,
    options: QueueOptions = {},
    private readonly pool: WorkerPool | null = null,
  ) {
    const { maxAttempts, maxRequeues, retryBaseMs, retryCapMs, remoteHandlers = [], ...others } = options;
    refuseUnknownOptions('QueueModule', others);
    this.#defaults = {
      queue: 'default',
      maxAttempts: integerOption('maxAttempts', maxAttempts ?? 12, 1, LIMITS.attempts),
      maxRequeues: integerOption('maxRequeues', maxRequeues ?? 10, 0, LIMITS.attempts),
      backoff: {
        baseMs: integerOption('retryBaseMs', retryBaseMs ?? 1000, 0),
        capMs: integerOption('retryCapMs', retryCapMs ?? 3_600_000, 0),
      },
    };
    this.#remote = new Map(remoteHandlers.map(declaredOptions));
    this.#watch = new JobWatch(storage);
    this.schedules = new Schedules({
      storage,
      clock: pool?.clock ?? systemClock,
      handlers: () => [...this.#remote, ...Array.from(registry.all(), (handler) => [handler.type, handler.options] as const)],
      check: (request) => void checkNewJob(this.#newJob(request, request)),
      enqueue: (request) => this.enqueue(request),
      warn: (message) => new Logger('schedules').warn(message),
    });
    pool?.scheduleInto(this);
  }

  /** No job is taken any more: this process is shutting down. */
  get draining(): boolean {
    return this.#draining || (this.pool?.draining ?? false);
  }

  /**
   * Resolves when the job is durable. `created` is false when an equal request with the same id or key had made it before. Rejects
   * `invalid_argument` (with the field), `conflict`, `draining`.
   *
   * @param options.sentAs the request as its sender wrote it, where that is not `request`: repeats are compared by it
   * @param options.transaction the job comes with its commit, or never; for the storage `postgres` (docs/postgres.md)
   */
  async enqueue<P, T extends string = string>(
    request: JobRequestOf<T, P>,
    { sentAs = request, transaction }: { sentAs?: unknown } & TransactionOption = {},
  ): Promise<EnqueueOutcome> {
    this.#assertTaking();
    const [outcome] = this.#counted(await this.storage.enqueue([this.#newJob(request, sentAs)], within(transaction)));
    return outcome!;
  }

  /** As `enqueue`, all of them or none; outcomes in the order of the requests. The field of a bad request is `jobs[i].field`. */
  async enqueueMany<const T extends readonly string[]>(
    requests: { readonly [I in keyof T]: JobRequestOf<T[I]> },
    options: { sentAs?: readonly unknown[] } & TransactionOption = {},
  ): Promise<EnqueueOutcome[]> {
    if (requests.length === 0) return [];
    this.#assertTaking();
    const jobs: NewJob[] = [];
    for (const [i, request] of requests.entries()) {
      // 10,000 large ones with keys take a second and more.
      if (i % JOBS_PER_TURN === JOBS_PER_TURN - 1) await setImmediate();
      try {
        jobs.push(this.#newJob(request, options.sentAs?.[i] ?? request));
      } catch (error) {
        throw error instanceof InvalidArgumentError ? error.inBatch(i) : error;
      }
    }
    try {
      return this.#counted(await this.storage.enqueue(jobs, within(options.transaction)));
    } catch (error) {
      // The storage names the field of an only job without its place.
      throw jobs.length === 1 && error instanceof InvalidArgumentError ? error.inBatch(0) : error;
    }
  }

  async get<P = unknown, R = unknown>(id: string): Promise<Job<P, R> | null> {
    const record = await this.storage.get(id);
    return record && toJob<P, R>(record);
  }

  /**
   * Resolves with the job as soon as it is done, dead or cancelled, in whichever process. Resolves with the job as it then is after `timeoutMs`
   * (default 30,000), when the signal fires, and when the application shuts down: look at its state. Null when there is no such job.
   */
  async waitFor<P = unknown, R = unknown>(
    id: string,
    options: { timeoutMs?: number; signal?: AbortSignal } = {},
  ): Promise<Job<P, R> | null> {
    const timeoutMs = integerOption('timeoutMs', options.timeoutMs ?? 30_000, 0);
    const record = await this.#watch.untilOver(id, timeoutMs, options.signal);
    return record && toJob<P, R>(record);
  }

  /** By id, ascending, unless `order` says otherwise; at most 100 unless `limit` says otherwise; `brief`: payload and result are null, however large they are. */
  async list(query: ListQuery = {}): Promise<JobList> {
    const { jobs, nextCursor } = await this.storage.list(query);
    return { jobs: jobs.map(query.brief ? toBriefJob : (record) => toJob(record)), nextCursor };
  }

  /**
   * Resolves with the job: `cancelled`, or still `active` with `cancelRequested`; then its handler's signal fires, and a second later it is
   * ended. Rejects `not_found`, `already_finished`.
   */
  async cancel(id: string): Promise<Job> {
    return toJob(await this.storage.cancel(id));
  }

  /** Makes a dead job ready again and resets its attempt counters. Rejects with `not_found`, `not_dead` or `draining`. */
  retry(id: string): Promise<Job> {
    return this.redrive(id);
  }

  /** Makes a delayed job ready now, including one that is waiting for its next attempt. Rejects with `not_found` or `already_finished`. */
  runNow(id: string): Promise<Job> {
    return this.promote(id);
  }

  /** Deletes a finished job, which frees its id and dedupe key, and resolves with it. Rejects with `not_found` or `not_finished`. */
  delete(id: string): Promise<Job> {
    return this.forget(id);
  }

  /** Alias of {@link retry}. A subclass that overrides this method changes both. */
  async redrive(id: string): Promise<Job> {
    this.#assertTaking();
    return toJob(await this.storage.redrive(id));
  }

  /** Alias of {@link runNow}. A subclass that overrides this method changes both. */
  async promote(id: string): Promise<Job> {
    return toJob(await this.storage.promote(id));
  }

  /**
   * Redrives a page of the dead jobs, as `list` would show it, at most 1,000. Resolves with those that are ready again and where to go on, null at the
   * end. When it rejects some may have been redriven: the same call again does the rest.
   */
  async redriveMany(
    query: Pick<ListQuery, 'queue' | 'type' | 'limit' | 'cursor'> = {},
  ): Promise<{ ids: string[]; nextCursor: string | null }> {
    this.#assertTaking();
    const { jobs, nextCursor } = await this.storage.list({ ...query, state: 'dead', brief: true });
    const redrive = async ({ id }: { id: string }): Promise<string[]> => {
      try {
        return [(await this.storage.redrive(id)).id];
      } catch (error) {
        // Another caller was quicker.
        if (hasCode(error, 'not_dead') || hasCode(error, 'not_found')) return [];
        throw error;
      }
    };
    return { ids: (await Promise.all(jobs.map(redrive))).flat(), nextCursor };
  }

  /** Alias of {@link delete}. A subclass that overrides this method changes both. */
  async forget(id: string): Promise<Job> {
    return toJob(await this.storage.forget(id));
  }

  /** The queues that have ready or active jobs or are paused, of all processes, by name. */
  queues(): Promise<QueueCounts[]> {
    return this.storage.queues();
  }

  /**
   * No process gets a job of this queue until it is resumed, not after a restart either; what runs goes on, and jobs are still taken. At most
   * 100 queues may be paused.
   */
  pause(queue: string): Promise<void> {
    return this.storage.pause(queue);
  }

  resume(queue: string): Promise<void> {
    return this.storage.resume(queue);
  }

  async stats(): Promise<QueueStats> {
    return { counts: await this.storage.counts(), ...this.processStats() };
  }

  /** Ready jobs that no worker of this process takes, by queue and type; none where it has no workers. */
  async unserved(): Promise<readonly UnservedJobs[]> {
    return (await this.pool?.unserved()) ?? [];
  }

  /** What `stats` knows without the storage. */
  processStats(): ProcessStats {
    return { submitted: this.#submitted, ...(this.pool?.snapshot() ?? NO_WORKERS) };
  }

  onModuleDestroy(): void {
    this.#draining = true;
    this.#watch.close();
    // The pool's own module may hear of the shutdown later, and would start jobs whose handlers can no longer enqueue.
    this.pool?.drain();
  }

  #newJob(request: JobRequest, sentAs: unknown): NewJob {
    const options = this.registry.get(request.type)?.options ?? this.#remote.get(request.type) ?? NO_OPTIONS;
    const job = toNewJob(request, this.#defaultsFor(options), sentAs);
    if (this.#remote.has(job.type)) return job;
    if (this.pool && !this.pool.serves(job.queue)) throw new InvalidArgumentError('queue', `'${job.queue}' is not served by this process`);
    if (this.pool && !this.pool.handles(job.type)) throw new InvalidArgumentError('type', `'${job.type}' has no handler in this process`);
    return job;
  }

  #defaultsFor({ queue, maxAttempts, backoff }: HandlerOptions): JobDefaults {
    const own = this.#defaults;
    if (queue === undefined && maxAttempts === undefined && backoff === undefined) return own;
    return {
      queue: queue ?? own.queue,
      maxAttempts: maxAttempts ?? own.maxAttempts,
      maxRequeues: own.maxRequeues,
      backoff: { baseMs: backoff?.baseMs ?? own.backoff.baseMs, capMs: backoff?.capMs ?? own.backoff.capMs },
    };
  }

  #counted(outcomes: EnqueueOutcome[]): EnqueueOutcome[] {
    for (const { created } of outcomes) if (created) this.#submitted++;
    return outcomes;
  }

  #assertTaking(): void {
    // What a handler enqueues is part of its work: refused, it would all be done again after the restart.
    if (this.draining && !this.pool?.isBusy) throw new OrchdError('draining', 'this process is shutting down and takes no jobs');
  }
}

function within(transaction: Transaction | undefined): TransactionOption {
  return transaction === undefined ? {} : { transaction };
}

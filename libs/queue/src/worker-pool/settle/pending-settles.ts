import { hasCode, LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { leasesExpire } from '@orchd/storage/internal';
import { isTransient, storageRetryMs } from '../../backoff/storage-retry.js';
import { StorageLatency } from '../storage-latency.js';
import { inWords, jobLog } from '../../logging/log.js';
import { POLICY } from '../policy.js';
import type { PoolSettings } from '../pool-options.js';
import type { PoolCounters } from '../pool-snapshot.js';

/** A storage call that records the outcome of a delivery. */
export interface Settle {
  readonly job: JobRecord;
  readonly send: () => Promise<void>;
  readonly onStored?: () => void;
  /** Called if the storage rejects the call as invalid, so that repeating it would not help. */
  readonly onInvalid?: (problem: string) => void;
  /** The storage answers a cancelled delivery with `lease_lost`, which must not be counted as a stale result. */
  readonly cancelled?: boolean;
}

/** The failures of one settle. */
interface Failures {
  total: number;
  readonly firstAtMs: number;
  /** How many in a row have happened while the storage reported that it accepts writes. */
  whileWritable: number;
  /** How many have followed a claim that returned jobs. */
  afterClaims: number;
  /** The value of `claims` at the last failure. */
  claims: number;
}

/**
 * Tracks the settles that the storage has not confirmed yet, and retries them after transient errors. On a local storage it keeps trying,
 * because nothing else would finish the active job. On a shared storage it waits through an outage, and gives up only if the storage works
 * and keeps rejecting the settle. A lost lease is normal and is only counted.
 */
export class PendingSettles {
  readonly latency = new StorageLatency();
  /** How many claims have returned jobs. */
  claims = 0;
  #size = 0;
  readonly #sizeByQueue = new Map<string, number>();
  #isClosed = false;
  readonly #retries = new Set<() => void>();
  /** The settles that wait behind a barrier. Each delivery has its own `JobRecord`. */
  readonly #waiting = new Map<JobRecord, Settle[]>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly counters: PoolCounters,
    /** Called whenever the last pending settle of a queue has been confirmed or given up. */
    private readonly onEmpty: () => void,
  ) {}

  get size(): number {
    return this.#size;
  }

  has(queue: string): boolean {
    return (this.#sizeByQueue.get(queue) ?? 0) > 0;
  }

  add(settle: Settle): void {
    this.#count(settle, 1);
    const waiting = this.#waiting.get(settle.job);
    if (waiting) waiting.push(settle);
    else this.#send(settle);
  }

  /** Adds a write that needs the lease. The later settles of its delivery wait for it, and are then sent one at a time. */
  addBarrier(settle: Settle): void {
    this.add(settle);
    if (!this.#waiting.has(settle.job)) this.#waiting.set(settle.job, []);
  }

  /** Retries a write that no outcome depends on. It is not counted as pending, and its failure is not logged. */
  tryInBackground(send: () => Promise<void>, earlier?: Failures): void {
    send().catch((error: unknown) => {
      const failures = this.#countFailure(error, earlier);
      if (!this.#isHopeless(error, failures)) this.#later(failures, () => this.tryInBackground(send, failures));
    });
  }

  /** Stops retrying. Unconfirmed jobs run again when their lease expires, or after the next start. */
  close(): void {
    this.#isClosed = true;
    for (const cancel of this.#retries) cancel();
    this.#retries.clear();
  }

  #send(settle: Settle, failures?: Failures): void {
    this.latency.time(settle.send()).then(
      () => {
        settle.onStored?.();
        if (settle.cancelled) this.settings.deliveryEvents.emit({ kind: 'revoked', job: settle.job });
        this.#done(settle);
      },
      (error: unknown) => {
        if (this.#isFinal(settle, error)) this.#done(settle);
        else this.#retry(settle, error, this.#countFailure(error, failures));
      },
    );
  }

  #isFinal({ job, cancelled = false, onInvalid }: Settle, error: unknown): boolean {
    if (hasCode(error, 'lease_lost')) {
      this.settings.deliveryEvents.emit({ kind: 'revoked', job });
      if (cancelled) return true;
      this.counters.staleRejected++;
      jobLog(this.settings.log, job).debug(`the late result of job ${job.id}, epoch ${job.epoch}, was rejected`);
      return true;
    }
    if (hasCode(error, 'invalid_argument') && onInvalid) {
      onInvalid(error.message);
      return true;
    }
    // The pool has already released and logged the jobs whose handlers return this late.
    return this.#isClosed && hasCode(error, 'not_open');
  }

  #countFailure(error: unknown, earlier?: Failures): Failures {
    const { claims } = this;
    const failures = earlier ?? { total: 0, firstAtMs: this.settings.clock.monoMs(), whileWritable: 0, afterClaims: 0, claims };
    failures.total++;
    // A lock is released eventually. It counts only if the results pile up, because claims keep succeeding.
    const isBusy = hasCode(error, 'storage_busy');
    failures.whileWritable = !isBusy && this.storage.health().writable ? failures.whileWritable + 1 : 0;
    if (failures.claims !== claims && (!isBusy || this.#size > LIMITS.claim)) failures.afterClaims++;
    failures.claims = claims;
    return failures;
  }

  /**
   * The error code cannot tell an outage from a rejection, because a missing privilege is also `storage_unavailable`. Claims count as evidence
   * too. Otherwise a storage that delivers jobs but stores no outcome would fill the memory with results.
   */
  #isHopeless(error: unknown, { firstAtMs, whileWritable, afterClaims }: Failures): boolean {
    if (this.#isClosed || !isTransient(error)) return true;
    const { clock, leaseMs } = this.settings;
    const isRejected = Math.max(whileWritable, afterClaims) >= POLICY.settle.maxRejections;
    return isRejected && leasesExpire(this.storage.capabilities) && clock.monoMs() >= firstAtMs + leaseMs;
  }

  #retry(settle: Settle, error: unknown, failures: Failures): void {
    const log = jobLog(this.settings.log, settle.job);
    if (this.#isHopeless(error, failures)) {
      log.error(`gave up storing the outcome of job ${settle.job.id} after ${failures.total} tries: ${inWords(error)}`);
      return this.#done(settle);
    }
    if (failures.total === 1) log.warn(`cannot store the outcome of job ${settle.job.id}, and will try again: ${inWords(error)}`);
    this.#later(failures, () => this.#send(settle, failures));
  }

  #later(failures: Failures, retry: () => void): void {
    const { clock, random, leaseMs } = this.settings;
    // Nothing renews the lease of a finished job, so its outcome must arrive as soon as a renewal would.
    const cancel = clock.setTimer(Math.min(storageRetryMs(failures.total, random), leaseMs / 3), () => {
      this.#retries.delete(cancel);
      retry();
    });
    this.#retries.add(cancel);
  }

  #done(settle: Settle): void {
    const next = this.#waiting.get(settle.job)?.shift();
    if (next) this.#send(next);
    else this.#waiting.delete(settle.job);
    if (this.#count(settle, -1) === 0) this.onEmpty();
  }

  /** Returns the new number of pending settles in the job's queue. */
  #count({ job }: Settle, change: number): number {
    const size = (this.#sizeByQueue.get(job.queue) ?? 0) + change;
    this.#sizeByQueue.set(job.queue, size);
    this.#size += change;
    return size;
  }
}

import { Logger } from '@nestjs/common';
import { NOTICE } from '@orchd/api/display';
import { isTransient, parseStored, type RemoteDeliveries } from '@orchd/queue/internal';
import { backoffDelayMs, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Settings } from '../../config/settings.js';
import { NoticeRejected, postNotice } from './post-notice.js';

const MAX_QUEUE_LENGTH = 64;
const CLAIM_WAIT_MS = 5000;
const STORAGE_RETRY_MS = 1000;
const RENEWALS_PER_LEASE = 3;

/**
 * In a queue of their own, notices are independent of the pauses, rates and limits of other jobs. Services that share a storage can have
 * different chats, so its name depends on the service's first queue.
 */
export function noticeQueue(queues: Settings['queues']): string {
  const { name } = queues[0]!;
  return name === 'default' ? 'orchd-notices' : `orchd-notices-${name}`.slice(0, MAX_QUEUE_LENGTH);
}

interface NoticeWorkerOptions {
  readonly url: URL;
  readonly leaseMs: number;
  /** Stops the claims. */
  readonly shutdown: AbortSignal;
  /** Interrupts the current request, and releases its notice. */
  readonly deadline: AbortSignal;
}

/**
 * Posts notices one at a time. It is not part of the worker pool, so a silent chat holds none of the pool's workers, a busy pool delays no
 * notice, and a process without a pool posts too. Its outcomes are recorded, logged and counted like those of a remote worker.
 *
 * An extra queue in the pool would count toward its readiness and utilization, and a second pool would also prune and run schedules. This
 * worker is not in the process list, so an order to stop a process does not reach it. Pausing its queue does.
 */
export class NoticeWorker {
  readonly #log = new Logger(NoticeWorker.name);
  /** The space keeps this worker out of the process list. */
  readonly #owner = `${hostname()}.${process.pid} (notices)`;
  /** Until this monotonic time, the chat has asked for no further request. */
  #busyUntilMs = 0;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly deliveries: RemoteDeliveries,
    private readonly options: NoticeWorkerOptions,
  ) {}

  /** Resolves after the shutdown or, with `stopsIfEmpty`, if its first claim finds no notice. Never rejects. */
  async run(queue: string, { stopsIfEmpty = false } = {}): Promise<void> {
    const { leaseMs, shutdown } = this.options;
    const request = { queue, types: [NOTICE], limit: 1, owner: this.#owner, leaseMs, signal: shutdown };
    let mayStop = stopsIfEmpty;
    let isFailing = false;
    while (!shutdown.aborted) {
      try {
        const [job] = await this.storage.claim({ ...request, waitMs: mayStop ? 0 : CLAIM_WAIT_MS });
        if (job === undefined && mayStop) return;
        mayStop = false;
        if (job !== undefined) await this.#deliver(job);
        isFailing = false;
      } catch (error) {
        // The storage reports its own outages.
        if (!isFailing && !isTransient(error) && !shutdown.aborted) this.#log.warn(`notices: ${(error as Error).message}`);
        isFailing = true;
        await pause(STORAGE_RETRY_MS, shutdown);
      }
    }
  }

  async #deliver(job: JobRecord): Promise<void> {
    const { deliveries } = this;
    const { deadline } = this.options;
    // If the other notices stayed ready during that time, they would look like a backlog that lacks workers.
    const busyMs = Math.ceil(this.#busyUntilMs - performance.now());
    if (busyMs > 0) return persistently(() => deliveries.release(job, busyMs), deadline);
    const [outcome] = await Promise.allSettled([this.#post(job)]);
    if (outcome.status === 'fulfilled') return persistently(() => deliveries.ack(job, outcome.value), deadline);
    if (deadline.aborted) return deliveries.release(job);
    const error = outcome.reason as Error;
    const waitMs = error instanceof NoticeRejected ? error.waitMs : 0;
    const retryInMs = Math.max(waitMs, backoffDelayMs(job.backoff, job.attempts + 1, Math.random));
    // A chat's rate limit applies to the other notices too, but one faulty response must not hold them all for a day.
    this.#busyUntilMs = performance.now() + Math.min(waitMs, job.backoff.capMs);
    await persistently(() => deliveries.nack(job, { message: error.message, retryInMs }), deadline);
  }

  async #post(job: JobRecord): Promise<{ status: number }> {
    const { url, leaseMs, deadline } = this.options;
    const renew = (): void => void this.storage.extend([{ lease: job }], leaseMs).catch(() => undefined);
    const renewals = setInterval(renew, leaseMs / RENEWALS_PER_LEASE);
    return postNotice(url, parseStored(job.payload), deadline).finally(() => clearInterval(renewals));
  }
}

/** Repeats a call while the storage is full or unavailable. Once the signal has fired, it rejects with the storage's error. */
export async function persistently<T>(call: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isTransient(error) || signal.aborted) throw error;
    }
    await sleep(STORAGE_RETRY_MS);
  }
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(ms, undefined, { signal }).catch(() => undefined);
}

import { Logger } from '@nestjs/common';
import { isTransient, parseStored, type RemoteDeliveries } from '@orchd/queue/internal';
import { backoffDelayMs, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { NoticeRejected, postNotice } from './post-notice.js';

export const NOTICE = 'orchd.notice';
/** In a queue of their own, notices are independent of the pauses, rates and limits of other jobs. */
export const NOTICE_QUEUE = 'orchd-notices';

const CLAIM_WAIT_MS = 5000;
const STORAGE_RETRY_MS = 1000;
const RENEWALS_PER_LEASE = 3;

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
 */
export class NoticeWorker {
  readonly #log = new Logger(NoticeWorker.name);
  /** The space keeps this worker out of the process list. */
  readonly #owner = `${hostname()}.${process.pid} (notices)`;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly deliveries: RemoteDeliveries,
    private readonly options: NoticeWorkerOptions,
  ) {}

  /** Resolves after the shutdown, and never rejects. While there is no notice, it waits on the last of the queues. */
  async run(queues: readonly string[]): Promise<void> {
    const { shutdown } = this.options;
    let isFailing = false;
    while (!shutdown.aborted) {
      try {
        await this.#deliverFrom(queues);
        isFailing = false;
      } catch (error) {
        // The storage reports its own outages.
        if (!isFailing && !isTransient(error) && !shutdown.aborted) this.#log.warn(`notices: ${(error as Error).message}`);
        isFailing = true;
        await pause(STORAGE_RETRY_MS, shutdown);
      }
    }
  }

  /** Delivers at most one notice from each queue. */
  async #deliverFrom(queues: readonly string[]): Promise<void> {
    const { leaseMs, shutdown: signal } = this.options;
    let isIdle = true;
    for (const [index, queue] of queues.entries()) {
      if (signal.aborted) return;
      const waitMs = isIdle && index === queues.length - 1 ? CLAIM_WAIT_MS : 0;
      const [job] = await this.storage.claim({ queue, types: [NOTICE], limit: 1, owner: this.#owner, leaseMs, waitMs, signal });
      if (job === undefined) continue;
      isIdle = false;
      await this.#deliver(job);
    }
  }

  async #deliver(job: JobRecord): Promise<void> {
    const { deliveries } = this;
    const { shutdown, deadline } = this.options;
    const [outcome] = await Promise.allSettled([this.#post(job)]);
    if (outcome.status === 'fulfilled') return persistently(() => deliveries.ack(job, outcome.value), deadline);
    if (deadline.aborted) return deliveries.release(job);
    const error = outcome.reason as Error;
    const waitMs = error instanceof NoticeRejected ? error.waitMs : 0;
    const retryInMs = Math.max(waitMs, backoffDelayMs(job.backoff, job.attempts + 1, Math.random));
    await persistently(() => deliveries.nack(job, { message: error.message, retryInMs }), deadline);
    // A chat's rate limit applies to the other notices too, but one faulty response must not hold them all for a day.
    await pause(Math.min(waitMs, job.backoff.capMs), shutdown);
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

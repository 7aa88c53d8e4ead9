import { hasCode, type ClaimRequest, type Clock, type JobRecord } from '../contract/index.js';

export interface ClaimReply {
  readonly jobs: readonly JobRecord[];
  /** When to poll again without a notification, because a delayed job is due or a limit allows another job. Null means no such time. */
  readonly lookAgainInMs: number | null;
}

export interface PendingClaimsOptions {
  readonly clock: Clock;
  readonly ask: (request: ClaimRequest) => Promise<ClaimReply>;
  /** Releases jobs that arrived after their claim was aborted. Resolves when other claims can take them. */
  readonly giveBack: (jobs: readonly JobRecord[]) => Promise<unknown>;
  /** Asks other processes to notify this one of new jobs in a queue for the given time. If null, claims poll more often instead. */
  readonly announce: ((queue: string, forMs: number) => Promise<unknown>) | null;
}

/** A waiting claim polls at least this often, in case a notification is lost. */
const POLL_MS = 1000;
/** The poll interval if there are no notifications. */
const UNNOTIFIED_POLL_MS = 100;
/** Exceeds the poll interval, so that announcements overlap. It lapses while a queue is busy, which saves the notifications. */
const ANNOUNCED_MS = 2500;
/** How long an aborted claim waits for its reply, so that any jobs in it are back in the queue when the claim resolves. */
const ABORT_MS = 200;
const NOTHING: ClaimReply = { jobs: [], lookAgainInMs: null };

interface Waiter {
  readonly queue: string;
  readonly wake: () => void;
}

/** Implements waiting claims for a storage that is shared with other processes. */
export class PendingClaims {
  readonly #options: PendingClaimsOptions;
  readonly #waiters = new Set<Waiter>();
  /** For each queue, the time until which other processes notify this one. */
  readonly #announced = new Map<string, number>();
  /** Counts notifications, so that one that arrives while an empty reply is in flight is not lost. */
  #notifications = 0;
  #open = false;

  constructor(options: PendingClaimsOptions) {
    this.#options = options;
  }

  open(): void {
    this.#open = true;
  }

  /** Makes all waiting claims resolve with no jobs. */
  close(): void {
    this.#open = false;
    this.#announced.clear();
    this.wakeAll();
  }

  wake(queue: string): void {
    this.#notifications++;
    for (const waiter of [...this.#waiters]) if (waiter.queue === queue) waiter.wake();
  }

  wakeAll(): void {
    this.#notifications++;
    for (const waiter of [...this.#waiters]) waiter.wake();
  }

  async claim(request: ClaimRequest): Promise<JobRecord[]> {
    const { queue, signal, waitMs = 0 } = request;
    const { clock } = this.#options;
    const deadlineMs = clock.monoMs() + waitMs;
    for (let polls = 0; !signal?.aborted && this.#open; polls++) {
      const notifications = this.#notifications;
      const isAnnounced = (this.#announced.get(queue) ?? 0) > clock.monoMs();
      const reply = await this.#poll(request).catch((error: unknown) => {
        // A claim that is already waiting keeps waiting during an outage.
        if (polls > 0 && (hasCode(error, 'storage_unavailable') || hasCode(error, 'outcome_unknown'))) return NOTHING;
        throw error;
      });
      if (reply.jobs.length > 0) return [...reply.jobs];
      const restMs = deadlineMs - clock.monoMs();
      if (restMs <= 0 || signal?.aborted) break;
      // Other processes sent no notifications before the announcement, so poll once more.
      if (notifications === this.#notifications && (await this.#announce(queue, isAnnounced))) continue;
      const pollMs = this.#options.announce === null ? UNNOTIFIED_POLL_MS : POLL_MS;
      if (notifications === this.#notifications) await this.#wait(queue, Math.min(restMs, pollMs, reply.lookAgainInMs ?? pollMs), signal);
    }
    return [];
  }

  /** Resolves with no jobs if the claim is aborted, and releases any jobs that arrive afterwards. */
  #poll(request: ClaimRequest): Promise<ClaimReply> {
    const { clock, ask, giveBack } = this.#options;
    const { signal } = request;
    const polling = ask(request);
    if (signal === undefined) return polling;
    return new Promise((resolve, reject) => {
      let isAborted = false;
      const abort = (): void => {
        isAborted = true;
        const cancelTimer = clock.setTimer(ABORT_MS, () => resolve(NOTHING));
        polling
          .then(({ jobs }) => giveBack(jobs))
          .catch(() => undefined)
          .finally(() => {
            cancelTimer();
            resolve(NOTHING);
          });
      };
      signal.addEventListener('abort', abort, { once: true });
      polling
        .then(
          (reply) => {
            if (!isAborted) resolve(reply);
          },
          (error: Error) => {
            if (!isAborted) reject(error);
          },
        )
        .finally(() => signal.removeEventListener('abort', abort));
    });
  }

  /** Resolves with true if there was a gap between announcements, during which a job may have arrived without a notification. */
  async #announce(queue: string, isAnnounced: boolean): Promise<boolean> {
    const { announce, clock } = this.#options;
    if (announce === null) return false;
    const nowMs = clock.monoMs();
    if ((this.#announced.get(queue) ?? 0) > nowMs + POLL_MS) return !isAnnounced;
    const succeeded = await announce(queue, ANNOUNCED_MS).then(
      () => true,
      () => false, // The next poll follows soon.
    );
    if (succeeded && this.#open) this.#announced.set(queue, nowMs + ANNOUNCED_MS);
    return succeeded && !isAnnounced;
  }

  /** Resolves on a notification, after the given time, on an abort, or when the storage closes. */
  #wait(queue: string, ms: number, signal: AbortSignal | undefined): Promise<void> {
    if (ms <= 0 || signal?.aborted || !this.#open) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        cancelTimer();
        signal?.removeEventListener('abort', wake);
        this.#waiters.delete(waiter);
        resolve();
      };
      const waiter: Waiter = { queue, wake };
      const cancelTimer = this.#options.clock.setTimer(ms, wake);
      this.#waiters.add(waiter);
      signal?.addEventListener('abort', wake, { once: true });
    });
  }
}

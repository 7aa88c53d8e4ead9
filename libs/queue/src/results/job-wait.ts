import { OrchdError, type Clock, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { isUndecryptable, setDeadline } from '@orchd/storage/internal';
import { isTransient } from '../backoff/storage-retry.js';
import { toJob, type Job } from '../job/job.js';
import { assertReadable, hasEncryptedMessage, shown } from '../job/unreadable.js';
import { nextTurn } from '../real-timers.js';
import { withFailure } from '../workflow/saved/final-failure.js';
import { aligned, keepAlive, MIN_POLL_MS, pollMs, type JobPoller } from './job-poller.js';
import { markOf } from './marks.js';
import { KEEP_MS, keptOutcomes, withResult, type Outcome } from './outcomes.js';
import type { RecentOutcome, RecentOutcomes } from './recent-outcomes.js';

/**
 * If a job has disappeared, its wait asks the workers for the outcome before it concludes that the job was deleted. It asks for longer after an
 * outage, because the workers may still be reconnecting. It also does if it has never seen the job, because a worker then cannot have known of
 * the wait, and may be too busy to answer.
 */
const ASK = { everyMs: 250, forMs: 1000, longMs: 5000 } as const;
/** How long a wait that has stopped allows for its last read. It allows longer if it has never seen the job and the storage is healthy. */
const LAST_READ = { ms: 250, firstMs: 2000 } as const;
/** orchd generates such ids, and never uses one twice. */
const GENERATED_ID = /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/;

/** What all waits of a `QueueService` share. */
export interface WaitHost {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly poller: JobPoller;
  readonly removed: RecentOutcomes;
  announce(id: string): void;
}

export interface WaitPlan {
  readonly id: string;
  readonly timeoutMs: number;
  /** When this process sent a request that found or created the job, if it did. */
  readonly enqueuedMs: number | undefined;
  /** The token that the job's mark is known to have. */
  readonly token?: string | undefined;
  /** True if the job is known to be unfinished, and its end will wake the wait. The first read is then left to the first poll. */
  readonly isNew: boolean;
}

export function isGeneratedId(id: string): boolean {
  return GENERATED_ID.test(id);
}

/** One wait for one job. It stays with that job even if the id is reused, and it treats an outage as no news. */
export class JobWait {
  /** The last read that found the job. */
  seen: JobRecord | null = null;
  readonly #startMs: number;
  readonly #cleanups: (() => void)[] = [];
  readonly #offers: RecentOutcome[] = [];
  #settle: { resolve(job: Job | null): void; reject(error: unknown): void } | null = null;
  #wake: (() => void) | null = null;
  #isStopped = false;
  #failure: unknown;
  #hasMetOutage = false;
  #goneAtMs: number | null = null;
  #askedAtMs = -Infinity;

  constructor(
    private readonly host: WaitHost,
    private readonly plan: WaitPlan,
  ) {
    this.#startMs = host.clock.monoMs();
  }

  /** Resolves with the finished job, with the job as it was last seen if the wait has stopped, or with null if the job does not exist. */
  run(signal: AbortSignal | undefined, isClosed: boolean): Promise<Job | null> {
    return new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
      this.#cleanups.push(keepAlive());
      if (isClosed || signal?.aborted) this.stop();
      else this.#awaitDeadline();
      signal?.addEventListener('abort', this.stop);
      if (signal) this.#cleanups.push(() => signal.removeEventListener('abort', this.stop));
      let skipsRead = this.plan.isNew && !this.#isStopped;
      const step = (wake: () => void): Promise<number | null> => {
        this.#wake = wake;
        if (!skipsRead) return this.#step();
        skipsRead = false;
        return Promise.resolve(MIN_POLL_MS);
      };
      this.host.poller.poll(this.plan.id, step).catch((error: unknown) => this.#finish()?.reject(error));
    });
  }

  /** Reads the job or its outcome once, instead of waiting. */
  async read(): Promise<Job | null> {
    this.#isStopped = true;
    const job = await this.#look();
    return job === undefined ? toJob(this.seen!) : job;
  }

  /** Makes the wait finish after one more read, or without it if the storage does not answer. */
  readonly stop = (): void => {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#wake?.();
    const giveUpIn = (ms: number, then: () => void): number => this.#cleanups.push(setDeadline(ms, then));
    giveUpIn(LAST_READ.ms, () => {
      if (this.seen === null && this.host.storage.health().writable) giveUpIn(LAST_READ.firstMs - LAST_READ.ms, () => this.#giveUp());
      else this.#giveUp();
    });
  };

  /** Resolves the wait with null at once, because its caller has got the result in another way. */
  cancel(): void {
    this.#finish()?.resolve(null);
  }

  /** Holds on to an outcome from this process, which a burst of others could otherwise displace before the wait reads it. */
  offer(outcome: RecentOutcome): void {
    this.#offers.unshift(outcome);
    // A job that died without a worker is offered after its removal.
    if (this.#goneAtMs !== null) this.#wake?.();
  }

  #awaitDeadline(): void {
    const leftMs = this.#startMs + this.plan.timeoutMs - this.host.clock.monoMs();
    if (leftMs <= 0) this.stop();
    else this.#cleanups.push(this.host.clock.setTimer(leftMs, () => this.#awaitDeadline()));
  }

  async #step(): Promise<number | null> {
    if (this.#settle === null) return null;
    const { clock, storage } = this.host;
    const isLast = this.#isStopped;
    let isFailing = false;
    try {
      const job = await this.#look();
      if (job !== undefined) this.#finish()?.resolve(job);
    } catch (error) {
      if (!isTransient(error) && !this.#isStopped) throw error;
      [this.#failure, this.#hasMetOutage, this.#goneAtMs, isFailing] = [error, true, null, true];
    }
    if (isLast) this.#giveUp();
    if (this.#settle === null) return null;
    if (this.#goneAtMs !== null) return ASK.everyMs;
    const nowMs = clock.monoMs();
    return storage.capabilities.shared || isFailing ? aligned(pollMs(nowMs - this.#startMs), nowMs) : Infinity;
  }

  /** Resolves with undefined if the wait must continue. */
  async #look(): Promise<Job | null | undefined> {
    const { clock, poller, storage } = this.host;
    const sentAtMs = clock.monoMs();
    let read = await poller.read(this.plan.id);
    if (read !== null) assertReadable(read);
    if (read !== null && hasEncryptedMessage(read)) read = await shown(storage, read);
    this.#hasMetOutage ||= clock.monoMs() - sentAtMs > ASK.forMs;
    const record = read !== null && this.#isAwaitedJob(read) ? (this.seen = read) : null;
    if (record?.cleanUp && record.finishedAt !== null) return withFailure(storage, toJob(record));
    if (record !== null && !record.emptied) return record.finishedAt === null ? undefined : toJob(record);

    let outcome = await this.#findOutcome();
    if (outcome === undefined && this.#mayHaveOutcome(record)) {
      if (this.#ask()) return undefined;
      // The workers of a local storage are in this process, and answer at once.
      if (!storage.capabilities.shared) outcome = await nextTurn().then(() => this.#findOutcome());
    }
    if (outcome === undefined && record === null && this.#hasNoTimeToAsk()) return undefined;
    return outcome ? withResult(outcome) : record && toJob(record);
  }

  /** If only its last read misses the job, a wait cannot tell a deletion from a removal whose outcome it has failed to get. */
  #hasNoTimeToAsk(): boolean {
    const hasExisted = this.seen !== null || this.plan.token !== undefined;
    return this.#isStopped && this.#goneAtMs === null && hasExisted && this.host.storage.capabilities.shared;
  }

  #isAwaitedJob(record: JobRecord): boolean {
    if (this.seen !== null) return record.createdAt === this.seen.createdAt;
    return this.plan.token === undefined || markOf(record)?.token === this.plan.token;
  }

  async #findOutcome(): Promise<Outcome | undefined> {
    const { storage, removed, clock } = this.host;
    const { id } = this.plan;
    const own = [...this.#offers, removed.get(id)].find((each) => each && !each.isWithdrawn && this.#belongs(each, true));
    if (own !== undefined) return own;
    const kept = await keptOutcomes(storage, id, this.seen?.createdAt, clock).catch((error: unknown) => {
      if (isTransient(error) || isUndecryptable(error)) throw error;
      return [];
    });
    return kept.find((each) => this.#belongs(each, false));
  }

  /** Rules out the outcomes of earlier deliveries, and those of other jobs with the same id. */
  #belongs({ job, token, atMs }: Outcome, isOwn: boolean): boolean {
    const { seen, plan } = this;
    if (seen !== null) return job.createdAt === seen.createdAt && job.epoch >= seen.epoch;
    if (plan.token !== undefined && token !== undefined) return token === plan.token;
    // On a local storage, this process forgets an outcome when it reuses the id.
    if (isGeneratedId(job.id) || (isOwn && !this.host.storage.capabilities.shared)) return true;
    return atMs >= (plan.enqueuedMs ?? this.#startMs);
  }

  /** An id that is simply unknown is reported at once. */
  #mayHaveOutcome(emptied: JobRecord | null): boolean {
    if (this.#isStopped) return false;
    if (emptied !== null) return this.host.clock.wallMs() - emptied.finishedAt! < KEEP_MS;
    return this.seen !== null || this.plan.enqueuedMs !== undefined || this.#hasMetOutage;
  }

  /** Announces the wait again, which a worker answers from its recent outcomes. Returns whether to wait for that answer. */
  #ask(): boolean {
    const { clock, storage } = this.host;
    const nowMs = clock.monoMs();
    this.#goneAtMs ??= nowMs;
    // Each answer causes a read, so asking after every read would loop if a worker cannot keep its outcome.
    if (nowMs - this.#askedAtMs >= ASK.everyMs) {
      this.#askedAtMs = nowMs;
      this.host.announce(this.plan.id);
    }
    // Even on a local storage, the death of a job whose lease has expired is reported a moment after its removal.
    const isAnsweredLater = storage.capabilities.shared || this.seen?.removeOnDead === true;
    return isAnsweredLater && nowMs - this.#goneAtMs < (this.#hasMetOutage || this.seen === null ? ASK.longMs : ASK.forMs);
  }

  #giveUp(): void {
    if (this.seen !== null) return this.#finish()?.resolve(toJob(this.seen));
    this.#finish()?.reject(
      this.#failure ?? new OrchdError('storage_slow', `the storage did not answer while job ${this.plan.id} was awaited`),
    );
  }

  /** Returns the functions that settle the wait, unless it has already finished. */
  #finish(): { resolve(job: Job | null): void; reject(error: unknown): void } | null {
    const settle = this.#settle;
    this.#settle = null;
    this.#isStopped = true;
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    this.#wake?.();
    return settle;
  }
}

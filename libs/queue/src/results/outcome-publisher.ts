import { OrchdError } from '@orchd/storage/core';
import type { Clock, JobError, JobRecord, NackDisposition, StorageAdapter, AnyTransaction } from '@orchd/storage/core';
import { isTransient } from '../backoff/storage-retry.js';
import { isLastAttempt, removesWhenDone } from '../job/job.js';
import { receivesBroadcasts } from '../time/periodic-service.js';
import type { Delivered } from '../worker-pool/settle/settler.js';
import { doneMessage, FINISHED_CHANNEL, newTag, NO_TOKEN, WordSender, type DoneNotice } from './channels.js';
import { KnownInterest } from './interest.js';
import { isRemovedByWaiter, leaveRemovalToWaiter, markOf, type Mark } from './marks.js';
import { discardOutcome, isOutage, KEEP_MS, keepOutcome, MAX_KEEP_MS, outcomeOf, type Ending } from './outcomes.js';
import { RecentIds } from './recent-ids.js';
import { RecentOutcomes, type RecentOutcome } from './recent-outcomes.js';

/** An announcement can arrive just after its job has finished. Polling finds the jobs that finished before these. */
const RECENT_JOBS = 256;
/** How often a settle is put off because its outcome could not be kept. There is a limit, because a wait must not make a job run again. */
const MAX_PUT_OFF = 3;

/** The waits of this process, which need neither broadcasts nor records. */
export interface LocalWaits {
  /** The job is about to be removed, or has just been. */
  offer(outcome: RecentOutcome): void;
  /** Whether a call needs only the result of this job, which has no mark. */
  needsResult(id: string): boolean;
  /** The ack of such a job, or of one with this process's mark, has been answered. There is no notice if it failed. */
  acked(id: string, notice?: DoneNotice): void;
}

/**
 * The working side of waits. It makes the settles that can finish a job, applies `removeOnDone` and `removeOnDead` of the job and of its
 * handler, and gets the outcome to whoever waits for it (ADR 0059).
 */
export class OutcomePublisher {
  /** Identifies this process in messages and marks. */
  readonly tag = newTag();
  readonly interest: KnownInterest;
  readonly removed: RecentOutcomes;
  readonly localWaits = new Set<LocalWaits>();
  /** The jobs whose acks are in flight and will pass their results to a caller in this process. */
  readonly acking = new Set<string>();
  readonly #finished = new RecentIds(RECENT_JOBS);
  /** The deliveries whose acks have notified the waiters. */
  readonly #notified = new WeakSet<JobRecord>();
  readonly #answers = new Set<Promise<void>>();
  readonly #notices: WordSender;
  #marks = 0;

  constructor(
    private readonly storage: StorageAdapter,
    readonly clock: Clock,
  ) {
    this.removed = new RecentOutcomes(clock);
    this.#notices = new WordSender(storage, FINISHED_CHANNEL, this.tag);
    this.interest = new KnownInterest(storage, this.tag, clock, (id) => {
      if (this.#finished.has(id) || this.removed.get(id) !== undefined) this.#answer(id, this.interest.waitMs(id));
    });
  }

  newMark(timeoutMs: number): Mark {
    return { token: `${this.tag}-${++this.#marks}`, keepMs: Math.min(timeoutMs, MAX_KEEP_MS) };
  }

  ack(delivered: Delivered, result: string | null, transaction?: AnyTransaction): Promise<void> {
    const { job } = delivered;
    const send = (remove: boolean): Promise<void> => this.#ack(job, result, remove, transaction);
    if (!removesWhenDone(job) && !this.#isRemoved(delivered, 'removeOnDone')) return send(false);
    if (!job.removeOnDone && isRemovedByWaiter(job)) return leaveRemovalToWaiter(this.storage, job, transaction).then(() => send(false));
    return this.#remove(job, { state: 'done', result }, () => send(true), transaction === undefined);
  }

  nack(delivered: Delivered, error: JobError, disposition: NackDisposition): Promise<void> {
    const { job } = delivered;
    const send = (): Promise<void> => this.storage.nack(job, error, disposition);
    if (!('dead' in disposition || isLastAttempt(job)) || !this.#isRemoved(delivered, 'removeOnDead')) return send();
    if (!job.removeOnDead && isRemovedByWaiter(job)) return leaveRemovalToWaiter(this.storage, job).then(send);
    const ending = { state: 'dead', attempts: job.attempts + 1, error: { ...error, at: this.clock.wallMs() } } as const;
    return this.#remove(job, ending, () => this.storage.nack(job, error, disposition, { remove: true }));
  }

  /** Requeues a job whose worker hangs. The requeue that exceeds `maxRequeues` makes the job dead (R6). */
  requeue(job: JobRecord, message: string): Promise<void> {
    const send = (): Promise<void> => this.storage.requeue(job, 'hung', message);
    if (!job.removeOnDead || job.requeues < job.maxRequeues) return send();
    return this.#remove(job, { state: 'dead', attempts: job.attempts, error: { code: 'hung', message, at: this.clock.wallMs() } }, send);
  }

  /** Call this if the storage has not recorded the outcome of a delivery that was to remove its job. */
  withdraw({ id, epoch }: JobRecord): void {
    const outcome = this.removed.get(id);
    if (outcome?.job.epoch !== epoch) return;
    outcome.isWithdrawn = true;
    void outcome.keeping?.then((names) => discardOutcome(this.storage, names ?? []));
  }

  /** Call this when the storage has recorded the final state of a delivered job, or has reported the death of a job without a worker. */
  finished(job: JobRecord): void {
    if (job.state === 'dead' && job.removeOnDead) this.#remember(job, { state: 'dead', attempts: job.attempts, error: job.error });
    this.#finished.add(job.id);
    const waitMs = this.#waitMsElsewhere(job);
    if (waitMs > 0) this.#answer(job.id, waitMs, this.#notified.has(job));
  }

  /** Resolves when the waiters of all finished jobs have been notified. */
  async idle(): Promise<void> {
    await Promise.all(this.#answers);
    await this.#notices.idle();
  }

  /** A storage that cannot remove jobs would reject the settle, and the job would stay active. The pool warns about such a handler. */
  #isRemoved({ job, handler }: Delivered, option: 'removeOnDone' | 'removeOnDead'): boolean {
    if (job.cleanUp) return false;
    return job[option] ?? (handler?.options[option] === true && this.storage.capabilities.retention === true);
  }

  /** For how much longer another process may wait for the job, or 0 if none does. */
  #waitMsElsewhere(job: JobRecord, mark = markOf(job)): number {
    // Another process can join a job with this process's mark, and its announcement may not arrive.
    const isMarked = mark !== undefined && (!mark.token.startsWith(this.tag) || !receivesBroadcasts(this.storage));
    return Math.max(this.interest.waitMs(job.id), isMarked ? Math.max(1, mark.keepMs) : 0);
  }

  #ack(job: JobRecord, result: string | null, remove: boolean, transaction: AnyTransaction | undefined): Promise<void> {
    // Only a read shows whether the transaction commits. The waiters are notified after that.
    if (transaction !== undefined) return this.storage.ack(job, result, { transaction, remove });
    const mark = markOf(job);
    const notice = { id: job.id, token: mark?.token ?? NO_TOKEN, result: result ?? 'null' };
    const isAwaited = this.#waitMsElsewhere(job, mark) > 0;
    if (isAwaited) this.#notified.add(job);
    const broadcast = isAwaited ? { channel: FINISHED_CHANNEL, text: doneMessage(this.tag, notice) } : undefined;
    const acked = this.#ackOwn(notice, () => this.storage.ack(job, result, { remove, broadcast }));
    if (isAwaited || this.interest.isEmpty) return acked;
    // The ack of a short job often overtakes the announcement of its wait.
    return acked.then(() => {
      if (this.interest.waitMs(job.id) === 0) return;
      this.#notified.add(job);
      this.storage.broadcast(FINISHED_CHANNEL, doneMessage(this.tag, notice)).catch(() => undefined);
    });
  }

  /** Gives the result to a caller in this process directly. */
  #ackOwn(notice: DoneNotice, send: () => Promise<void>): Promise<void> {
    let isOwn = notice.token.startsWith(this.tag);
    for (const waits of this.localWaits) isOwn ||= waits.needsResult(notice.id);
    if (!isOwn) return send();
    const answered = (isDone: boolean): void => {
      this.acking.delete(notice.id);
      for (const waits of this.localWaits) waits.acked(notice.id, isDone ? notice : undefined);
    };
    this.acking.add(notice.id);
    const acked = send();
    acked.then(
      () => answered(true),
      () => answered(false),
    );
    return acked;
  }

  /** @param isRepeated whether the caller repeats the settle after a transient error */
  async #remove(job: JobRecord, ending: Ending, send: () => Promise<void>, isRepeated = true): Promise<void> {
    const outcome = this.#remember(job, ending);
    const waitMs = this.#waitMsElsewhere(job);
    try {
      // The outcome is kept first, so that a waiter finds it even if this process dies right after the removal.
      const isKept = waitMs === 0 || (await this.#keep(outcome, waitMs));
      if (!isKept && isRepeated && (outcome.outages ?? Infinity) <= MAX_PUT_OFF)
        throw new OrchdError(
          'storage_unavailable',
          `the storage did not take the outcome of job ${job.id}, which another process waits for`,
        );
      await send();
    } catch (error) {
      if (!isTransient(error)) this.withdraw(job);
      throw error;
    }
  }

  /** A repeated settle keeps its outcome, and a late one does not replace that of a newer delivery. */
  #remember(job: JobRecord, ending: Ending): RecentOutcome {
    const known = this.removed.get(job.id);
    if (known?.job.epoch === job.epoch && known.job.state === ending.state) return known;
    const outcome = outcomeOf(job, ending, this.clock);
    if (known !== undefined && known.job.epoch > job.epoch) return outcome;
    this.removed.add(outcome);
    for (const waits of this.localWaits) waits.offer(outcome);
    return outcome;
  }

  /** Resolves with whether the outcome is stored. It never rejects. */
  async #keep(outcome: RecentOutcome, waitMs: number): Promise<boolean> {
    const ttlMs = Math.max(KEEP_MS, Math.min(waitMs, MAX_KEEP_MS));
    outcome.keeping ??= keepOutcome(this.storage, outcome, ttlMs, this.clock).catch((error: unknown) => {
      outcome.keeping = undefined;
      outcome.outages = isOutage(error) ? (outcome.outages ?? 0) + 1 : undefined;
      return null;
    });
    return (await outcome.keeping) !== null;
  }

  /** Makes sure that the outcome of a removed job is kept, and then notifies the waiters unless they already know. */
  #answer(id: string, waitMs: number, isNotified = false): void {
    const outcome = this.removed.get(id);
    if (isNotified && (outcome === undefined || outcome.keeping !== undefined)) return;
    if (outcome === undefined) return void this.#notices.send([id]);
    const answer = this.#keep(outcome, waitMs).then(() => {
      this.#answers.delete(answer);
      void this.#notices.send([id]);
    });
    this.#answers.add(answer);
  }
}

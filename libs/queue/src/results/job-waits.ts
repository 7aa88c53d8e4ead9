import { ID_PATTERN, type Clock, type EnqueueOutcome, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { ownString } from '@orchd/storage/internal';
import { parseStored, type Job } from '../job/job.js';
import { receivesBroadcasts } from '../time/periodic-service.js';
import { NO_TOKEN, readDoneMessage, type DoneNotice } from './channels.js';
import { OwnInterest } from './interest.js';
import { JobPoller, MIN_POLL_MS } from './job-poller.js';
import { isGeneratedId, JobWait, type WaitHost, type WaitPlan } from './job-wait.js';
import { removeForWorker, type Mark } from './marks.js';
import type { LocalWaits, OutcomePublisher } from './outcome-publisher.js';
import { RecentIds } from './recent-ids.js';

const RECENT_ENQUEUES = 10_000;
const RECENT_NEWS = 256;

/** A call that needs only the result of its job. The notice for `enqueueAndWait` can arrive before the reply to its enqueue. */
interface ResultCall {
  wait?: JobWait;
  notice?: DoneNotice;
}

/** What a call of `enqueueAndWait` needs from its caller. */
export interface MarkedRequest {
  enqueue(mark: Mark): Promise<EnqueueOutcome>;
  /** Whether a later request can replace the job's metadata, and with it the mark. */
  readonly mayLoseMark: boolean;
  warn(job: JobRecord, error: unknown): void;
}

/** How a wait has finished. A job that is done may be known only by its result. */
export type WaitEnd =
  | { readonly enqueued: EnqueueOutcome; readonly result: unknown }
  | { readonly enqueued: EnqueueOutcome; readonly job: Job | null; readonly seen: JobRecord | null; readonly failure?: unknown };

/** The waits of one `QueueService`. News of a job comes from this process's own settles, from other workers' notices and from polls. */
export class JobWaits implements WaitHost {
  readonly poller: JobPoller;
  readonly interest: OwnInterest;
  readonly removed: WaitHost['removed'];
  readonly #waits = new Map<string, Set<JobWait>>();
  /** The key is the token of the job's mark, or else the job's id. */
  readonly #calls = new Map<string, ResultCall>();
  /** The jobs that this process has enqueued. Such a job is known to have existed, even if no wait has seen it. */
  readonly #enqueued = new RecentIds(RECENT_ENQUEUES);
  /** The jobs that there has just been news of, perhaps before their waits started. */
  readonly #news = new RecentIds(RECENT_NEWS);
  readonly #unsubscribe: () => void;
  #isClosed = false;

  constructor(
    readonly storage: StorageAdapter,
    private readonly publisher: OutcomePublisher,
    readonly clock: Clock = publisher.clock,
  ) {
    this.poller = new JobPoller(storage, clock);
    this.removed = publisher.removed;
    this.interest = new OwnInterest(storage, publisher.tag, clock, (text) => this.#receive(text));
    const local: LocalWaits = {
      offer: (outcome) => this.#waits.get(outcome.job.id)?.forEach((wait) => wait.offer(outcome)),
      needsResult: (id) => this.#calls.has(id),
      acked: (id, notice) => this.#onNews(id, notice),
    };
    publisher.localWaits.add(local);
    const unsubscribe = storage.subscribe((event) => {
      if (event.type === 'ended' && !publisher.acking.has(event.id)) this.#onNews(event.id);
    });
    this.#unsubscribe = () => {
      unsubscribe();
      publisher.localWaits.delete(local);
    };
  }

  /** Call this for each job that this process has created or joined. A job in an open transaction does not exist yet. */
  enqueued({ id, created }: EnqueueOutcome, sentAtMs: number, isInTransaction: boolean, isIdGiven = false): void {
    this.#enqueued.add(id, sentAtMs);
    // A caller may reuse an id that only looks generated.
    if (!created || isInTransaction || (isIdGiven && isGeneratedId(id))) this.#news.add(ownString(id));
  }

  /** Call this when this process deletes a job. A later wait then reports at once that the job does not exist. */
  forget(id: string): void {
    this.removed.forget(id);
    this.#enqueued.delete(id);
  }

  /** Resolves with the finished job, with the unfinished one after a timeout, an abort or `close`, or with null if it does not exist. */
  forJob(id: string, timeoutMs: number, signal?: AbortSignal, call?: ResultCall): Promise<Job | null> {
    const enqueuedMs = this.#enqueued.timeOf(id);
    const isNew = enqueuedMs !== undefined && this.clock.monoMs() - enqueuedMs < MIN_POLL_MS && isGeneratedId(id) && this.#canSkipRead(id);
    const plan = { id, timeoutMs, enqueuedMs, isNew };
    const wait = new JobWait(this, plan);
    // If the job is not new, a notice may belong to an earlier job with the same id.
    if (call && isNew) this.#calls.set(id, Object.assign(call, { wait }));
    return this.#run(wait, plan, signal, true);
  }

  /** Like `forJob`, but it resolves with the result alone if that saves a read. */
  async forResult(id: string, timeoutMs: number, signal?: AbortSignal): Promise<Job | null | { readonly result: unknown }> {
    const call: ResultCall = {};
    const job = await this.forJob(id, timeoutMs, signal, call).finally(() => call.wait && this.#calls.delete(id));
    return call.notice?.result === undefined ? job : { result: parseStored(call.notice.result) };
  }

  /** Resolves with the job, or with its outcome if it has been removed since `sinceMs`. */
  read(id: string, sinceMs: number): Promise<Job | null> {
    return new JobWait(this, { id, timeoutMs: 0, enqueuedMs: this.#enqueued.timeOf(id) ?? sinceMs, isNew: false }).read();
  }

  /** Enqueues a marked job and waits for it. It rejects only if the enqueue does. */
  async forRequest(request: MarkedRequest, timeoutMs: number, signal?: AbortSignal): Promise<WaitEnd> {
    const mark = this.publisher.newMark(timeoutMs);
    const call: ResultCall = {};
    const wasListening = this.interest.isListening;
    const enqueuedMs = this.clock.monoMs();
    if (!this.#isClosed) void this.interest.listen();
    this.#calls.set(mark.token, call);
    try {
      const enqueued = await request.enqueue(mark);
      const { id } = enqueued;
      const token = enqueued.created && mark.isApplied && !request.mayLoseMark ? mark.token : undefined;
      const plan = { id, timeoutMs, enqueuedMs, token, isNew: token !== undefined && wasListening && this.#canSkipRead(id) };
      const wait = (call.wait = new JobWait(this, plan));
      let job: Job | null = null;
      let failure: unknown;
      try {
        if (call.notice?.result === undefined) job = await this.#run(wait, plan, signal, token === undefined);
      } catch (error) {
        failure = error;
      }
      const { notice } = call;
      if (notice?.result !== undefined) return { enqueued, result: parseStored(notice.result) };
      const { seen } = wait;
      // Only a worker that has applied the removal options itself sends a notice.
      if (seen && !notice) await removeForWorker(this.storage, seen).catch((error: unknown) => request.warn(seen, error));
      return { enqueued, job, seen, failure };
    } finally {
      this.#calls.delete(mark.token);
    }
  }

  announce(id: string): void {
    void this.interest.announce([id]);
  }

  /** Stops all waits, and makes later ones read their job only once. */
  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.interest.stop();
    for (const waits of this.#waits.values()) for (const wait of waits) wait.stop();
    this.poller.wakeAll();
  }

  /** Whether the end of a new job will wake a wait that starts now. A read in memory is free, but on the WAL it would sync the job's claim. */
  #canSkipRead(id: string): boolean {
    const { shared, persistent } = this.storage.capabilities;
    return (shared ? this.interest.isListening && receivesBroadcasts(this.storage) : persistent) && !this.#news.has(id);
  }

  async #run(wait: JobWait, { id, timeoutMs }: WaitPlan, signal: AbortSignal | undefined, announces: boolean): Promise<Job | null> {
    const isKnown = timeoutMs > 0 && !this.#isClosed && typeof id === 'string' && ID_PATTERN.test(id);
    const waits = this.#waits.getOrInsert(id, new Set()).add(wait);
    if (isKnown) this.interest.add(id, this.clock.monoMs() + timeoutMs);
    if (isKnown && announces) this.announce(id);
    // A notice may be sent before the first wait has subscribed.
    if (isKnown && !this.interest.isListening && this.storage.capabilities.shared)
      void this.interest.listen().then(() => this.poller.wake(id));
    try {
      return await wait.run(signal, this.#isClosed);
    } finally {
      if (isKnown) this.interest.remove(id);
      if (waits.delete(wait) && waits.size === 0) this.#waits.delete(id);
    }
  }

  #receive(text: string): void {
    // The storage's own events have reported the jobs of this process.
    if (text.startsWith(this.publisher.tag)) return;
    const notice = readDoneMessage(text);
    if (notice !== null) this.#onNews(notice.id, notice);
    else for (const id of text.split(' ').slice(1)) this.#onNews(id);
  }

  #onNews(id: string, notice?: DoneNotice): void {
    const call = notice && this.#calls.get(notice.token === NO_TOKEN ? id : notice.token);
    if (call) call.notice = notice;
    if (call && notice.result !== undefined) call.wait?.cancel();
    this.#news.add(ownString(id));
    this.poller.wake(id);
  }
}

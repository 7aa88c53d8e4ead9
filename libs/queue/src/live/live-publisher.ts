import { inCleanContext, LIMITS, type JobProgress, type JobRecord, type JobState, type StorageAdapter } from '@orchd/storage';
import { KnownWaits } from '../job/known-waits.js';
import { setTimeout } from '../real-timers.js';
import { KnownInterest } from './interest.js';
import { EVENT_CHANNEL, FINAL_STATES, type ParentEvent, type WorkerEvent } from './live-event.js';

/** After a broadcast, further events are collected for this long. On PostgreSQL each broadcast is a commit. */
const GATHER_MS = 50;
/** Beyond this many unsent events, new ones are dropped, so that a slow storage cannot make the process run out of memory. */
const MAX_UNSENT = 10_000;
const RETRY_LISTEN_MS = 5000;

type Subject = Pick<JobRecord, 'id' | 'queue' | 'type' | 'epoch' | 'parent'>;

/** Broadcasts the events of this process's deliveries, but only those that some process is watching. */
export class LivePublisher {
  static readonly #instances = new WeakMap<StorageAdapter, LivePublisher>();
  readonly #interest = new KnownInterest();
  readonly #unsent: (WorkerEvent | ParentEvent)[] = [];
  /** The parents that have an unsent event, so that many children cause only one. */
  readonly #parents = new Set<string>();
  /** The position of each job's unsent progress, which a later report replaces. */
  readonly #progressAt = new Map<string, number>();
  readonly #waits: KnownWaits;
  #isSending = false;
  #listening: Promise<(() => void) | null> | null = null;
  #retryAtMs: number | null = null;

  private constructor(private readonly storage: StorageAdapter) {
    this.#waits = KnownWaits.of(storage);
  }

  /** The pool and the workers that use HTTP share one publisher. */
  static of(storage: StorageAdapter): LivePublisher {
    const publisher = LivePublisher.#instances.get(storage) ?? new LivePublisher(storage);
    LivePublisher.#instances.set(storage, publisher);
    return publisher;
  }

  /** Starts to learn who is watching or waiting. A process that never calls this publishes nothing. It never rejects, and can be called repeatedly. */
  async start(): Promise<void> {
    this.#retryAtMs = null;
    this.#listening ??= this.#listen().catch(() => {
      [this.#listening, this.#retryAtMs] = [null, performance.now() + RETRY_LISTEN_MS];
      return null;
    });
    await this.#listening;
  }

  /** Sends the remaining events and stops listening. It never rejects. */
  async stop(): Promise<void> {
    const listening = this.#listening;
    [this.#listening, this.#retryAtMs] = [null, null];
    await Promise.all([this.#broadcastUnsent(), this.#waits.idle()]);
    (await listening)?.();
  }

  state(job: Subject, state: JobState): void {
    if (this.#retryAtMs !== null && performance.now() >= this.#retryAtMs) void this.start();
    if (FINAL_STATES.includes(state)) {
      this.#waits.finished(job.id);
      if (job.parent != null) this.#childFinished(job.parent);
    }
    if (!this.#interest.covers(job)) return;
    this.#progressAt.delete(job.id);
    this.#add({ ...subjectOf(job), kind: 'state', state });
  }

  progress(job: Subject, progress: JobProgress): void {
    if (!this.#interest.covers(job)) return;
    const event: WorkerEvent = { ...subjectOf(job), kind: 'progress', progress };
    const index = this.#progressAt.get(job.id);
    if (index !== undefined) this.#unsent[index] = event;
    else if (this.#add(event)) this.#progressAt.set(job.id, this.#unsent.length - 1);
  }

  message(job: Subject, json: string): void {
    if (this.#interest.covers(job)) this.#add({ ...subjectOf(job), kind: 'message', message: JSON.parse(json) as unknown });
  }

  async #listen(): Promise<() => void> {
    const attempts = await Promise.allSettled([this.#interest.listen(this.storage), this.#waits.listen()]);
    const stop = (): void => attempts.forEach((attempt) => attempt.status === 'fulfilled' && attempt.value());
    const failure = attempts.find((attempt) => attempt.status === 'rejected');
    if (failure === undefined) return stop;
    stop();
    throw failure.reason;
  }

  #childFinished(id: string): void {
    if (!this.#parents.has(id) && this.#interest.covers({ id }) && this.#add({ id, kind: 'children' })) this.#parents.add(id);
  }

  #add(event: WorkerEvent | ParentEvent): boolean {
    if (this.#unsent.length >= MAX_UNSENT) return false;
    this.#unsent.push(event);
    if (!this.#isSending) void inCleanContext(() => this.#send());
    return true;
  }

  async #send(): Promise<void> {
    this.#isSending = true;
    await Promise.resolve();
    while (this.#unsent.length > 0) {
      await Promise.all([this.#broadcastUnsent(), new Promise((resolve) => setTimeout(resolve, GATHER_MS).unref())]);
    }
    this.#isSending = false;
  }

  async #broadcastUnsent(): Promise<void> {
    const messages: string[][] = [];
    let bytes = Infinity;
    for (const text of this.#unsent.splice(0).map((event) => JSON.stringify(event))) {
      const size = Buffer.byteLength(text) + 1;
      if (bytes + size >= LIMITS.broadcastBytes) {
        messages.push([]);
        bytes = 0;
      }
      bytes += size;
      messages.at(-1)!.push(text);
    }
    this.#progressAt.clear();
    this.#parents.clear();
    await Promise.allSettled(messages.map((texts) => this.storage.broadcast(EVENT_CHANNEL, `[${texts.join()}]`)));
  }
}

function subjectOf({ id, queue, type, epoch }: Subject): Subject {
  return { id, queue, type, epoch };
}

import { LIMITS, type JobProgress, type JobRecord, type JobState, type StorageAdapter } from '@orchd/storage/core';
import { setTimeout } from '../real-timers.js';
import { defaultClock } from '../time/default-clock.js';
import type { KnownInterest } from '../results/interest.js';
import { OutcomePublisher } from '../results/outcome-publisher.js';
import { EVENT_CHANNEL, FINAL_STATES, type ParentEvent, type WorkerEvent } from './live-event.js';
import { inCleanContext, usableBytes } from '@orchd/storage/internal';

/** After a broadcast, further events are collected for this long. On PostgreSQL each broadcast is a commit. */
const GATHER_MS = 50;
/** Beyond this many unsent events, new ones are dropped, so that a slow storage cannot make the process run out of memory. */
const MAX_UNSENT = 10_000;
const RETRY_LISTEN_MS = 5000;

type Subject = Pick<JobRecord, 'id' | 'queue' | 'type' | 'epoch' | 'parent'>;

/**
 * Broadcasts the events of this process's deliveries, but only those that some process is watching. A `QueueService`, its pool and the workers
 * that use HTTP share one publisher.
 */
export class LivePublisher {
  readonly outcomes: OutcomePublisher;
  readonly #interest: KnownInterest;
  readonly #unsent: (WorkerEvent | ParentEvent)[] = [];
  /** The parents that have an unsent event, so that many children cause only one. */
  readonly #parents = new Set<string>();
  /** The position of each job's unsent progress, which a later report replaces. */
  readonly #progressAt = new Map<string, number>();
  #isSending = false;
  #listening: Promise<(() => void) | null> | null = null;
  #retryAtMs: number | null = null;

  constructor(private readonly storage: StorageAdapter) {
    this.outcomes = new OutcomePublisher(storage, defaultClock(storage));
    this.#interest = this.outcomes.interest;
  }

  /** Starts to learn who is watching or waiting. A process that never calls this publishes nothing. It never rejects, and can be called repeatedly. */
  async start(): Promise<void> {
    this.#retryAtMs = null;
    this.#listening ??= this.#interest.listen().catch(() => {
      [this.#listening, this.#retryAtMs] = [null, performance.now() + RETRY_LISTEN_MS];
      return null;
    });
    await this.#listening;
  }

  /** Sends the remaining events and stops listening. It never rejects. */
  async stop(): Promise<void> {
    const listening = this.#listening;
    [this.#listening, this.#retryAtMs] = [null, null];
    await Promise.all([this.#broadcastUnsent(), this.outcomes.idle()]);
    (await listening)?.();
  }

  state(job: JobRecord, state: JobState): void {
    if (this.#retryAtMs !== null && performance.now() >= this.#retryAtMs) void this.start();
    if (FINAL_STATES.includes(state)) {
      this.outcomes.finished(job);
      if (job.parent != null) this.#childFinished(job.parent);
    }
    if (!this.#interest.isWatched(job)) return;
    this.#progressAt.delete(job.id);
    this.#add({ ...subjectOf(job), kind: 'state', state });
  }

  progress(job: Subject, progress: JobProgress): void {
    if (!this.#interest.isWatched(job)) return;
    const event: WorkerEvent = { ...subjectOf(job), kind: 'progress', progress };
    const index = this.#progressAt.get(job.id);
    if (index !== undefined) this.#unsent[index] = event;
    else if (this.#add(event)) this.#progressAt.set(job.id, this.#unsent.length - 1);
  }

  message(job: Subject, json: string): void {
    if (this.#interest.isWatched(job)) this.#add({ ...subjectOf(job), kind: 'message', message: JSON.parse(json) as unknown });
  }

  #childFinished(id: string): void {
    if (!this.#parents.has(id) && this.#interest.isWatched({ id }) && this.#add({ id, kind: 'children' })) this.#parents.add(id);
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
    const maxBytes = usableBytes(this.storage.capabilities, LIMITS.broadcastBytes);
    let bytes = Infinity;
    for (const text of this.#unsent.splice(0).map((event) => JSON.stringify(event))) {
      const size = Buffer.byteLength(text) + 1;
      if (bytes + size >= maxBytes) {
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

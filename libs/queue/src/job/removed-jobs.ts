import { systemClock, type Clock, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { jobWith, parseStored, type Job } from './job.js';

export const KEEP_MS = 60_000;
/** The limits of one generation. Two generations are kept. */
const MAX_JOBS = 10_000;
const MAX_CHARACTERS = 8 * 2 ** 20;
const NO_LOG: readonly string[] = [];

/** How a delivery finishes its job. The result is JSON. */
export type FinalOutcome = ({ readonly state: 'done' } | Pick<Job, 'state' | 'attempts' | 'error'>) & { readonly result?: string | null };

/** A finished job without its payload. Its result is still JSON, so that each reader gets its own copy. */
export interface RemovedJob {
  readonly job: Job;
  readonly result: string | null;
}

interface Entry extends RemovedJob {
  readonly expiresAtMs: number;
}

const byStorage = new WeakMap<StorageAdapter, RemovedJobs>();

/**
 * Remembers for a minute how the jobs finished that this process removed, without their payloads, so that waits and listeners still get
 * their outcomes. An outcome is added before it is sent, because a wait can notice the removal before the sender does. It is therefore valid
 * only while the storage has no full record of the job.
 */
export class RemovedJobs {
  #current = new Map<string, Entry>();
  #previous = new Map<string, Entry>();
  #characters = 0;
  #rotatesAtMs = -Infinity;

  constructor(private readonly clock: Clock = systemClock) {}

  /** Everything in this process that settles or reads the jobs of a storage shares one instance. */
  static of(storage: StorageAdapter): RemovedJobs {
    if (!byStorage.has(storage)) byStorage.set(storage, new RemovedJobs());
    return byStorage.get(storage)!;
  }

  add(record: JobRecord, { result = null, ...outcome }: FinalOutcome): void {
    const nowMs = this.clock.monoMs();
    if (nowMs >= this.#rotatesAtMs || this.#current.size >= MAX_JOBS || this.#characters >= MAX_CHARACTERS) {
      this.#previous = this.#current;
      this.#current = new Map();
      this.#characters = 0;
      this.#rotatesAtMs = nowMs + KEEP_MS;
    }
    const job = Object.assign(jobWith(record, null, null), outcome, { progress: null, log: NO_LOG, finishedAt: this.clock.wallMs() });
    this.#current.set(record.id, { job, result, expiresAtMs: nowMs + KEEP_MS });
    this.#characters += (result?.length ?? 0) + (job.error?.message.length ?? 0);
  }

  /** Call this if the outcome was not stored, or if its id may now belong to another job. */
  forget(id: string): void {
    this.#current.delete(id);
    this.#previous.delete(id);
  }

  /** Returns the finished job, if `stored` shows that it was removed and its outcome is still known. */
  recall(id: string, stored: JobRecord | null): Job | undefined {
    if (stored !== null && !stored.emptied) return undefined;
    const entry = this.peek(id);
    if (entry === undefined || (stored !== null && stored.epoch !== entry.job.epoch)) return undefined;
    return withResult(entry);
  }

  /** Returns the outcome, although the storage may not have recorded it. */
  peek(id: string): RemovedJob | undefined {
    const entry = this.#current.get(id) ?? this.#previous.get(id);
    return entry !== undefined && entry.expiresAtMs > this.clock.monoMs() ? entry : undefined;
  }
}

export function withResult({ job, result }: RemovedJob): Job {
  return { ...job, result: result === null ? null : parseStored(result) };
}

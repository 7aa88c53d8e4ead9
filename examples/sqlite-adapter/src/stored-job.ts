import type { CheckedJob, JobRecord } from 'orchd/storage';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** The stored form of a job: the public record and some internal fields. */
export interface StoredJob extends Mutable<JobRecord> {
  fingerprint: string | null;
  /** The full delay of a delayed job, or null if the job waits for the timestamp `runAt` (R9). */
  delayMs: number | null;
  /** The last settling call and its arguments, kept until the job changes again so that a retry is recognized (R4). */
  lastSettle: string | null;
  /**
   * The sort key among jobs in the same state. For a ready job it is a sequence number, and for a finished job the monotonic finish time.
   * For a delayed job it is the due time: wall-clock time if the job has a `runAt`, and monotonic time otherwise.
   */
  place: number;
}

/** Creates a job. The caller still has to make it ready or delayed. */
export function newJob(request: CheckedJob, createdAt: number): StoredJob {
  const { id, queue, type, payload, priority, maxAttempts, maxRequeues, timeoutMs, backoff, dedupeKey, fingerprint } = request;
  return {
    ...{ id, queue, type, payload, priority, maxAttempts, maxRequeues, timeoutMs, backoff, dedupeKey, fingerprint, createdAt },
    ...{ state: 'ready', epoch: 0, starts: 0, attempts: 0, requeues: 0, releases: 0, cancelRequested: false, runAt: createdAt },
    ...{ startedAt: null, finishedAt: null, progress: null, log: [], result: null, error: null },
    ...{ delayMs: null, lastSettle: null, place: 0 },
  };
}

/** Removes the internal fields. */
export function toRecord({ fingerprint: _f, delayMs: _d, lastSettle: _l, place: _p, ...record }: StoredJob): JobRecord {
  return record;
}

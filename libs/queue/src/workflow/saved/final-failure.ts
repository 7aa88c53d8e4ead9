// The failure for which `cancelOnFailure` has cancelled a job. It is a saved value, because a storage drops the error of a cancelled delivery (R41).
import type { RecordedError, StorageAdapter } from '@orchd/storage/core';
import { isUndecryptable } from '@orchd/storage/internal';
import { parseStored, type Job } from '../../job/job.js';
import { RESERVED } from './reserved.js';
import { firstSaved } from './saved-values.js';

/** A long list must not occupy all of the storage's connections. */
const READS_AT_A_TIME = 8;

export interface FinalFailure {
  /** Absent after any other cancellation, when the value only records the progress of the clean-up. */
  readonly error?: RecordedError;
  /** The application chose to fail, with `DiscardJob`. */
  readonly deliberate?: true;
  /** When the job started to wait for its descendants. The interval between its polls grows from then on. */
  readonly since?: number;
  /** Present once the descendants have finished. Any later child belongs to the clean-up. */
  readonly stopped?: true;
  /** How many attempts of the clean-up have failed. */
  readonly failed?: number;
}

export async function readFailure(storage: StorageAdapter, id: string): Promise<FinalFailure | undefined> {
  const value = await firstSaved(storage, id, { of: 'steps', prefix: RESERVED.failure });
  return value?.text ? (parseStored(value.text) as FinalFailure) : undefined;
}

/** Adds `failure` to the cancelled jobs of a list. Their `error` stays as it is stored, because that is what filters match. */
export async function withListedFailures(storage: StorageAdapter, jobs: readonly Job[]): Promise<readonly Job[]> {
  const unread = jobs.filter(({ state, cleanUp }) => state === 'cancelled' && cleanUp);
  const failed = new Map<Job, Job>();
  const read = async (job: Job): Promise<void> => {
    const failure = await readFailure(storage, job.id).then(
      (saved) => saved?.error,
      (error: unknown) => {
        // One job whose key is missing must not hide the others.
        if (!isUndecryptable(error)) throw error;
      },
    );
    if (failure) failed.set(job, { ...job, failure });
  };
  while (unread.length > 0) await Promise.all(unread.splice(0, READS_AT_A_TIME).map(read));
  return jobs.map((job) => failed.get(job) ?? job);
}

/** Adds the `failure` of a job that has one, and lists it among the job's errors. Only a job with a clean-up costs a read. */
export async function withFailure<J extends Job>(storage: StorageAdapter, job: J): Promise<J> {
  const failure = job.cleanUp && (await readFailure(storage, job.id))?.error;
  if (!failure) return job;
  const errors = [...(job.earlierErrors ?? []), ...(job.error ? [job.error] : [])];
  // A dead job keeps the error of its clean-up, because that is the one to fix.
  const error = job.state === 'dead' ? errors.splice(-1, 1, failure)[0] : failure;
  return { ...job, failure, error, ...(errors.length > 0 && { earlierErrors: errors.sort((a, b) => a.at - b.at) }) };
}

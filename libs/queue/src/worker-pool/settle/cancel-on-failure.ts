// The writes that take the place of a nack if a handler has the option `cancelOnFailure`.
import { OrchdError, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { jobWith } from '../../job/job.js';
import { stringify } from '../../job/json-text.js';
import type { FinalFailure } from '../../workflow/saved/final-failure.js';
import { RESERVED } from '../../workflow/saved/reserved.js';
import { firstSaved } from '../../workflow/saved/saved-values.js';
import { cancelHeldJob } from '../held-calls.js';
import { POLICY } from '../policy.js';

/** Returns the job with the attempts of its clean-up, which the storage does not count. */
export function asCleanUp(job: JobRecord, { failed = 0 }: FinalFailure): JobRecord {
  return {
    ...jobWith(job, job.payload),
    result: null,
    attempts: failed,
    maxAttempts: Math.max(job.maxAttempts, POLICY.cleanUp.minAttempts),
  };
}

export function saveFailure(storage: StorageAdapter, job: JobRecord, failure: FinalFailure): Promise<void> {
  return storage.save(job, RESERVED.failure, stringify(failure));
}

/** Cancels an active job, so that its release starts the clean-up. Resolves with false if the job has never asked for a clean-up. */
export async function cancelFailedJob(storage: StorageAdapter, job: JobRecord, failure: FinalFailure, leaseMs: number): Promise<boolean> {
  if ((await firstSaved(storage, job.id, { of: 'steps', prefix: RESERVED.cleanUp })) === undefined) return false;
  // From this write on, the handler never runs again, even if the process is killed before the next one.
  await saveFailure(storage, job, failure);
  const lease = await cancelHeldJob(storage, job, leaseMs);
  if (lease === 'lost') throw new OrchdError('lease_lost', `this delivery of job ${job.id} has finished`);
  return true;
}

import { OrchdError } from '../contract/errors.js';
import type { JobRecord, JobState } from '../contract/job-record.js';

/** Creates the error with which `cancel` and `redrive` reject a job that is not in one of their `states` (R43). */
export function jobIsInOtherState(id: string, states: readonly JobState[]): OrchdError {
  return new OrchdError('conflict', `job ${id} is not ${states.join(' or ')}`);
}

/** Throws `conflict` if the job exists and is not in one of the states. Without `states`, it accepts every job. */
export function assertInStates(job: Pick<JobRecord, 'id' | 'state'> | null | undefined, states: readonly JobState[] | undefined): void {
  if (job && states && !states.includes(job.state)) throw jobIsInOtherState(job.id, states);
}

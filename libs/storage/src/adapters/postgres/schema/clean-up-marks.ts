import type { JobRecord } from '../../../contract/index.js';
import type { JobRow } from './job-fields.js';

/*
 * Stores `cleanUp` (R41) as one of the three highest values of the column `starts`, whose real value follows from the other counters (R2).
 * ADR 0064 gives the reason.
 *
 * `cancel_requested` keeps its meaning: the current delivery must stop. It is therefore false while the clean-up runs.
 */
export const CLEAN_UP_OWED = 2 ** 31 - 1;
export const CLEAN_UP_DONE = CLEAN_UP_OWED - 1;
export const CLEAN_UP_SKIPPED = CLEAN_UP_OWED - 2;

export const OWES_CLEAN_UP = `(job.starts = ${CLEAN_UP_OWED})`;
export const HAS_CLEAN_UP = `(job.starts >= ${CLEAN_UP_SKIPPED})`;

/** Completes a job that was decoded from a row with one of the marks. */
export function withCleanUp(job: JobRecord, row: JobRow): JobRecord {
  const { state, starts: mark, cancelRequested: mustStop, attempts, requeues, releases } = job;
  let cleanUp: JobRecord['cleanUp'] = mark === CLEAN_UP_DONE ? 'done' : 'skipped';
  // Version 0.5.0 stored a cancellation without changing the mark.
  if (mark === CLEAN_UP_OWED && state !== 'cancelled') cleanUp = mustStop ? 'requested' : 'started';
  const starts = attempts + requeues + releases + (state === 'active' || mustStop || cleanUp === 'done' ? 1 : 0);
  return { ...job, starts, cancelRequested: true, cleanUp, ...(row.remove_on_dead === false && { removeOnDead: true }) };
}

/** Returns the columns that differ for an imported job with a `cleanUp`. A false `remove_on_dead` keeps the trigger from removing it. */
export function cleanUpColumns({ cleanUp, starts, attempts, requeues, releases, removeOnDead }: JobRecord): JobRow {
  return {
    starts: cleanUp === 'started' ? CLEAN_UP_OWED : cleanUp === 'done' ? CLEAN_UP_DONE : CLEAN_UP_SKIPPED,
    cancel_requested: cleanUp === 'skipped' && starts > attempts + requeues + releases,
    remove_on_dead: removeOnDead && false,
  };
}

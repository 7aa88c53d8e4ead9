// The call that applies one action to many jobs, and its default implementation.
import { checkStates } from './checks/arguments.js';
import type { CancelOptions, QuietOption } from './job-management.js';
import { LIMITS } from './job-record.js';
import { checkChoice, checkFlag, checkId, checkInteger, checkObject } from './checks/value-checks.js';

const METHODS: readonly JobsChange['method'][] = ['cancel', 'promote', 'redrive', 'deleteJob'];

/** An action for `changeJobs`. `promote` ignores `states`, and only `cancel` uses `force`. */
export interface JobsChange extends Pick<CancelOptions, 'states' | 'force'> {
  /** The method that would change one of the jobs. */
  readonly method: 'cancel' | 'promote' | 'redrive' | 'deleteJob';
}

/** The error with which the method would reject, false if `deleteJob` would resolve with false, and true otherwise. */
export type ChangeOutcome = boolean | Error;

/** The methods of an adapter that change one job. */
type SingleChanges = Record<JobsChange['method'], (id: string, options: CancelOptions & Partial<QuietOption>) => Promise<unknown>>;

export function checkJobsChange(ids: readonly string[], change: JobsChange): JobsChange {
  checkInteger('ids.length', ids.length, 0, LIMITS.list);
  for (const id of ids) checkId('id', id);
  checkObject('change', change);
  const { method, states, force } = change;
  return { method: checkChoice('method', method, METHODS), states: checkStates(states), force: checkFlag('force', force) };
}

/** The calls are concurrent, so that the adapter can send them to its server or disk together. */
export function changeEach(
  adapter: SingleChanges,
  ids: readonly string[],
  { method, states, force }: JobsChange,
): Promise<ChangeOutcome[]> {
  const change: (id: string) => Promise<unknown> = {
    cancel: (id: string) => adapter.cancel(id, { states, force, quiet: true }),
    promote: (id: string) => adapter.promote(id, { quiet: true }),
    redrive: (id: string) => adapter.redrive(id, { states, quiet: true }),
    deleteJob: (id: string) => adapter.deleteJob(id, { states }),
  }[method];
  return Promise.all(ids.map((id) => outcomeOf(change(id))));
}

/** Drops the value, because it can be a whole job, and the payloads of many jobs may not fit into the heap together. */
export function outcomeOf(change: Promise<unknown>): Promise<ChangeOutcome> {
  return change.then(
    (value) => value !== false,
    (error: Error) => error,
  );
}

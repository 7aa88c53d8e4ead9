// The types and rules of retention, edits and list filters, which are R27-R30 in docs/internals/rules.md.
import { OrchdError } from './errors.js';
import type { JobMeta, JobRecord, JobState } from './job-record.js';

/** Deletes a job in the write that finishes it. */
export interface RemoveOption {
  /**
   * If this call finishes the job, removes it as if it had been enqueued with `removeOnDone` or `removeOnDead` (R27). It requires the
   * `retention` capability.
   */
  readonly remove?: boolean;
}

/** The fields of a job that `updateJob` can change (R29). Absent fields keep their values. */
export interface JobUpdate {
  readonly payload?: string;
  /** An integer from 0 to 9. */
  readonly priority?: number;
  /** When the job is due, in epoch milliseconds. A time in the past means now. Only a delayed or ready job accepts it. */
  readonly runAt?: number;
}

/** Makes a change depend on the job's state. */
export interface StatesOption {
  /** Rejects with `conflict`, and changes nothing, unless the job is in one of these states (R43). A custom adapter may ignore this option. */
  readonly states?: readonly JobState[];
}

export interface QuietOption {
  /** Set this if the changed job is not needed. The storage then does not have to read or send it, and the call's value is unspecified. */
  readonly quiet: boolean;
}

export interface CancelOptions extends StatesOption {
  /** Cancels the job without its clean-up, or stops a clean-up that has started (R41). It has no effect on other jobs. */
  readonly force?: boolean;
  /** Also accepts a dead job (R42). Requires the `cancelsDead` capability. */
  readonly dead?: boolean;
}

export interface DeleteOptions {
  /** Deletes the job only if it is in one of these states. Otherwise the call resolves with false, even for an active job. */
  readonly states?: readonly JobState[];
}

/** The filters of a list that have no index, except for `dedupeKey`. A job must match all of them. */
export interface JobFilters {
  /** The job's metadata contains all of these entries. */
  readonly meta?: JobMeta;
  /** The key of the job's group. */
  readonly group?: string;
  /** The unique key that the job was created with, whether or not it still holds the key. */
  readonly uniqueKey?: string;
  /** The built-in storages look this key up directly. */
  readonly dedupeKey?: string;
  /** The job was created at or after this timestamp. */
  readonly createdFrom?: number;
  /** The job was created before this timestamp. */
  readonly createdBefore?: number;
}

/** What replaces the payload of an emptied job (R27). */
export const EMPTIED_PAYLOAD = 'null';

/** Returns true if removing the job only empties it, because its record prevents a duplicate (R27). */
export function keepsRecord({ parent, dedupeKey }: Pick<JobRecord, 'parent' | 'dedupeKey'>): boolean {
  return parent !== undefined || dedupeKey !== null;
}

export function hasFilters({ meta, group, uniqueKey, dedupeKey, createdFrom, createdBefore }: JobFilters): boolean {
  return (meta ?? group ?? uniqueKey ?? dedupeKey ?? createdFrom ?? createdBefore) !== undefined;
}

export function matchesFilters(
  job: Pick<JobRecord, 'meta' | 'group' | 'unique' | 'dedupeKey' | 'createdAt'>,
  filters: JobFilters,
): boolean {
  const { meta, group, uniqueKey, dedupeKey, createdFrom = 0, createdBefore = Infinity } = filters;
  if (job.createdAt < createdFrom || job.createdAt >= createdBefore) return false;
  if (group !== undefined && job.group?.key !== group) return false;
  if (uniqueKey !== undefined && job.unique?.key !== uniqueKey) return false;
  if (dedupeKey !== undefined && job.dedupeKey !== dedupeKey) return false;
  for (const name in meta) if (job.meta?.[name] !== meta[name]) return false;
  return true;
}

/** Creates the error with which `deleteJob` and `updateJob` reject an active job. */
export function jobIsRunning(id: string): OrchdError {
  return new OrchdError('not_finished', `job ${id} is running. Cancel it, or wait until it has finished`);
}

/** Creates the error with which `updateJob` rejects a delay that would give the job the only slot of its group (R29). */
export function jobWaitsForSlot(id: string): OrchdError {
  return new OrchdError('conflict', `job ${id} has started before and is waiting for the only slot of its group, so it cannot be delayed`);
}

/** Creates the error with which `redrive` and `updateJob` reject an emptied job. */
export function jobIsEmptied(id: string): OrchdError {
  return new OrchdError('conflict', `the payload of job ${id} was removed when the job finished, so it cannot run again`);
}

/** The cursor of a list in the order `ended`. The list continues after this job or, if the job is gone, with those that finished earlier. */
export interface EndCursor {
  /** An integer that increases with the time at which a job finished. Each storage has its own scale. */
  readonly position: number;
  readonly id: string;
}

export function endCursorText({ position, id }: EndCursor): string {
  return `${position}:${id}`;
}

export function readEndCursor(text: string): EndCursor {
  const colon = text.indexOf(':');
  return { position: Number(text.slice(0, colon)), id: text.slice(colon + 1) };
}

interface StateQuery {
  readonly state?: JobState;
  readonly states?: readonly JobState[];
}

/** Returns the distinct states that a list is limited to, or undefined if it includes all. */
export function listedStates({ state, states }: StateQuery): JobState[] | undefined {
  return state ? [state] : states && [...new Set(states)];
}

/** Whether a page may be cut short after these jobs. */
export function fillsPage(jobs: readonly Pick<JobRecord, 'payload' | 'result'>[], { maxBytes }: { readonly maxBytes?: number }): boolean {
  return (
    maxBytes !== undefined && jobs.reduce((bytes, { payload, result }) => bytes + payload.length + (result?.length ?? 0), 0) >= maxBytes
  );
}

export function isListedState(actual: JobState, { state = actual, states }: StateQuery): boolean {
  return states ? states.includes(actual) : state === actual;
}

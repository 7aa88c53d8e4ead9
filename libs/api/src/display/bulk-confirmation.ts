import type { BulkStepDto } from '../jobs/job.dto.js';

const FINISHED: readonly string[] = ['done', 'dead', 'cancelled'];
/** A step lists at most this many runs. */
const MAX_LISTED_RUNS = 20;

/** The fields of a dry run that the operator must see before confirming the action. */
export type BulkWarnings = { -readonly [Field in 'parent_moved_on' | 'scheduled_runs']?: BulkStepDto[Field] };

export interface SkippedJobs {
  readonly reason: string;
  readonly count: number;
  readonly description: string;
}

/** Returns all skipped jobs of a step by reason, or undefined if the step reports no reasons. */
export function skippedJobsOf({ skipped_by: skipped = [], missing_key: count }: BulkStepDto): readonly SkippedJobs[] {
  return count ? [...skipped, { reason: 'missing_key', count, description: 'whose encryption key is missing' }] : skipped;
}

/** Adds the warnings of one step of a dry run to `total`. */
export function addWarnings(total: BulkWarnings, step: BulkWarnings): void {
  if (step.parent_moved_on) total.parent_moved_on = (total.parent_moved_on ?? 0) + step.parent_moved_on;
  if (step.scheduled_runs) total.scheduled_runs = [...(total.scheduled_runs ?? []), ...step.scheduled_runs].slice(0, MAX_LISTED_RUNS);
}

/** @param jobs formats a number of jobs, such as "20 jobs" */
export function warningTexts({ parent_moved_on: movedOn, scheduled_runs: runs }: BulkWarnings, jobs: (count: number) => string): string[] {
  const texts: string[] = [];
  if (movedOn) {
    texts.push(
      `This includes ${jobs(movedOn)} whose parent has moved on. The parent may already have handled the failure, for example with a refund.`,
    );
  }
  if (runs) {
    const more = runs.length === MAX_LISTED_RUNS ? ' and possibly more' : '';
    texts.push(`This includes upcoming runs of schedules that are declared in code: ${runs.join(', ')}${more}.`);
  }
  return texts;
}

/**
 * Returns the parameters that limit a bulk action to the jobs of its dry run. With `as_of` alone, an action on dead jobs would include those
 * that died while the operator read the question. For unfinished jobs, `older_than_ms` would change the selection.
 */
export function asCounted(action: string, states: unknown, asOf: number): { as_of: number; older_than_ms?: number } {
  // A retry accepts only finished jobs, so it needs no states.
  const areFinished = action === 'retry' || (typeof states === 'string' && states.split(',').every((state) => FINISHED.includes(state)));
  return { as_of: asOf, ...(areFinished && { older_than_ms: 0 }) };
}

/**
 * Splits a list of states so that {@link asCounted} can limit the finished ones. A list with both waiting states stays whole, because a
 * waiting job that finishes after the dry run was counted.
 */
export function splitStates(states: string): string[] {
  const all = states.split(',');
  if (all.includes('delayed') && all.includes('ready')) return [states];
  const parts = [all.filter((state) => !FINISHED.includes(state)), all.filter((state) => FINISHED.includes(state))];
  return parts.filter((part) => part.length > 0).map((part) => part.join());
}

import type { BulkStepDto, JobDto } from '@orchd/api';
import { call, ApiError, type Query } from './api.js';
import type { Verb } from './states.js';

/** Each step is one update of the progress message. */
const STEP_MS = 1000;
/** These errors mean that someone else has already dealt with the job. */
const ALREADY_HANDLED = new Set(['not_found', 'not_dead', 'not_finished', 'already_finished']);

export interface Control {
  readonly signal: AbortSignal;
  /** Receives the number of jobs so far. */
  readonly onProgress: (count: number) => void;
}

export interface Limits extends Control {
  /** The maximum number of jobs to act on. */
  readonly limit: number;
  readonly perSecond?: number;
}

export function actOn(verb: Verb, id: string, query: Query = {}): Promise<JobDto> {
  return call('POST', `jobs/${encodeURIComponent(id)}/${verb}`, query);
}

/** Counts the jobs that an action would change. Passing `as_of` to the action keeps it from including jobs that were added later. */
export async function countMatches(verb: Verb, filter: Query, { signal, onProgress }: Control): Promise<BulkStepDto> {
  let total: BulkStepDto | undefined;
  do {
    const position = { as_of: total?.as_of, cursor: total?.next_cursor ?? undefined };
    const step = await call<BulkStepDto>('GET', `bulk/${verb}`, { ...filter, ...position, patience_ms: STEP_MS });
    total = { ...step, count: step.count + (total?.count ?? 0), skipped: step.skipped + (total?.skipped ?? 0) };
    onProgress(total.count);
  } while (total.next_cursor !== null && !signal.aborted);
  return total;
}

/** Has the server apply an action to all jobs that match a filter. An abort or a failure does not undo earlier steps. */
export async function actOnMatches(verb: Verb, filter: Query, { limit, perSecond = Infinity, signal, onProgress }: Limits): Promise<void> {
  let done = 0;
  let cursor: string | null | undefined;
  while (cursor !== null && done < limit && !signal.aborted) {
    const size = Math.min(perSecond, limit - done);
    const step: BulkStepDto = await call('POST', `bulk/${verb}`, { ...filter, cursor, limit: size, patience_ms: STEP_MS });
    done += step.count;
    onProgress(done);
    if (step.error !== undefined) throw new ApiError(500, 'outcome_unknown', step.error);
    cursor = step.cursor_at_limit ?? step.next_cursor;
    if (perSecond !== Infinity && cursor !== null && done < limit) await pause((1000 * step.count) / perSecond);
  }
}

/** Applies an action to the rows that the user has ticked, which are at most one page. */
export async function actOnIds(
  verb: Verb,
  ids: readonly string[],
  { limit, perSecond = Infinity, signal, onProgress }: Limits,
): Promise<void> {
  let done = 0;
  for (const id of ids.slice(0, limit)) {
    if (signal.aborted) return;
    try {
      const job = await actOn(verb, id, verb === 'run' ? { keep_waiting: 'true' } : {});
      if (verb !== 'run' || job.waits_for === undefined) onProgress(++done);
    } catch (error) {
      if (!(error instanceof ApiError && ALREADY_HANDLED.has(error.code))) throw error;
    }
    if (perSecond !== Infinity) await pause(1000 / perSecond);
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

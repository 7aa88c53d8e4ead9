import type { BlankDto, BulkStepDto, JobDto } from '@orchd/api';
import { addBlanks, addWarnings, asSeen, Delays, skippedJobsOf, warningTexts, type BulkWarnings, type SeenJob } from '@orchd/api/display';
import { ApiError, call, pathOf, type Query } from '../data/api.js';
import { jobs } from '../components/format.js';
import type { Verb } from '../components/states.js';

/** Each step is one update of the progress message. */
const STEP_MS = 1000;
const WAITS = { group: 'waiting for a slot in a group', children: 'waiting for children', signal: 'waiting for a signal' };

/** How many jobs an action leaves unchanged, by the description of the reason. */
export type Skipped = Map<string, number>;

/** The result of a dry run. */
interface Plan {
  readonly total: number;
  readonly asOf: number;
  readonly skipped: Skipped;
  readonly warning: string;
  /** The reasons that `skipped` describes. */
  readonly reasons: ReadonlySet<string>;
  readonly blanks?: readonly BlankDto[];
  readonly paused: readonly string[];
}

export interface Control {
  readonly signal: AbortSignal;
  readonly onProgress: (count: number) => void;
}

export interface Limits extends Control {
  readonly limit: number;
  readonly perSecond?: number;
  readonly onChanged: (ids: readonly string[]) => void;
  /** The action adds to it. */
  readonly delays: Delays;
}

export function actOn(verb: Verb, job: SeenJob, query: Query = {}): Promise<JobDto> {
  const [route, force] = verb === 'force' ? ['cancel', 'true'] : [verb];
  return call('POST', `${pathOf('jobs', job.id)}/${route}`, { ...asSeen(verb, job), ...query, force });
}

/** Counts the jobs that an action would change. Passing `as_of` to the action keeps it from including jobs that were added later. */
export async function countMatches(verb: Verb, filter: Query, { signal, onProgress }: Control): Promise<Plan> {
  const skipped: Skipped = new Map();
  const warnings: BulkWarnings = {};
  const reasons = new Set<string>();
  const delays = new Delays();
  let blanks: Plan['blanks'];
  let total = 0;
  let step: BulkStepDto | undefined;
  do {
    const position: Query = { as_of: step?.as_of, cursor: step?.next_cursor ?? undefined };
    step = await call<BulkStepDto>('GET', `bulk/${verb}`, { ...filter, ...position, patience_ms: STEP_MS });
    total += step.count;
    addWarnings(warnings, step);
    delays.addStep(step);
    if (step.count > 0) blanks = addBlanks(blanks, step.blanks ?? []);
    for (const { reason, description, count } of skippedJobsOf(step)) {
      addSkipped(skipped, description, count);
      if (count > 0) reasons.add(reason);
    }
    onProgress(total);
  } while (step.next_cursor !== null && !signal.aborted);
  return {
    total,
    asOf: step.as_of,
    skipped,
    reasons,
    blanks,
    paused: [...delays.pausedQueues],
    warning: warningTexts(warnings, jobs).join(' '),
  };
}

/** Has the server apply an action to all jobs that match a filter. An abort or a failure does not undo earlier steps. */
export async function actOnMatches(
  verb: Verb,
  filter: Query,
  { limit, perSecond = Infinity, signal, onProgress, onChanged, delays }: Limits,
): Promise<void> {
  let done = 0;
  let cursor: string | null | undefined;
  while (cursor !== null && done < limit && !signal.aborted) {
    const size = Math.min(perSecond, limit - done);
    const step: BulkStepDto = await call('POST', `bulk/${verb}`, { ...filter, cursor, limit: size, patience_ms: STEP_MS });
    done += step.count;
    delays.addStep(step);
    onProgress(done);
    onChanged(step.ids ?? []);
    if (step.error !== undefined) throw new ApiError(500, 'outcome_unknown', step.error);
    cursor = step.cursor_at_limit ?? step.next_cursor;
    if (perSecond !== Infinity && cursor !== null && done < limit) await pause((1000 * step.count) / perSecond);
  }
}

/** Applies an action to the rows that the user has ticked, which are at most one page. The jobs that it leaves are added to `skipped`. */
export async function actOnRows(
  verb: Verb,
  rows: readonly SeenJob[],
  skipped: Skipped,
  { limit, perSecond = Infinity, signal, onProgress, onChanged, delays }: Limits,
): Promise<void> {
  const query: Query = verb === 'run' ? { keep_waiting: 'true' } : {};
  let done = 0;
  for (const row of rows.slice(0, limit)) {
    if (signal.aborted) return;
    try {
      const job = await actOn(verb, row, query);
      onChanged([row.id]);
      delays.addJob(job);
      if (verb !== 'run' || job.waits_for === undefined) onProgress(++done);
      else addSkipped(skipped, WAITS[job.waits_for], 1);
    } catch (error) {
      // These errors concern only one job, so the action continues with the others.
      if (!(error instanceof ApiError) || (error.status !== 404 && error.status !== 409)) throw error;
      addSkipped(skipped, error.status === 404 ? 'already deleted' : 'that changed in the meantime', 1);
    }
    if (perSecond !== Infinity) await pause(1000 / perSecond);
  }
}

export function addSkipped(skipped: Skipped, reason: string, count: number): void {
  if (count > 0) skipped.set(reason, count + (skipped.get(reason) ?? 0));
}

/** Lists the skipped jobs, such as "2 jobs waiting for children and 1 job not due yet". */
export function skippedText(skipped: Skipped): string {
  return new Intl.ListFormat('en').format([...skipped].map(([reason, count]) => `${jobs(count)} ${reason}`));
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

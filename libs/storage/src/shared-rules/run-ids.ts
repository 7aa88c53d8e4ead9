// The job of a schedule's run has the id `TYPE:NAME:TIME` if a handler declares the schedule, and `schedule:NAME:TIME` if it is stored.
// Types and names can contain colons. An extra run of a schedule with `overlap: 'skip'` ends with `.SECOND-RANDOM` instead of `:TIME`.
import type { JobRecord } from '../contract/job-record.js';

const STORED_PREFIX = 'schedule:';
/** The copy of a run that was started over has a random id, and keeps the run's time in this entry of its metadata. */
export const SCHEDULED_AT_ENTRY = 'orchd:scheduled-at';
const SECOND = String.raw`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d`;
const RUN_ID = new RegExp(String.raw`^(.+:.+)(?::(${SECOND}\.\d{3}Z)|\.${SECOND}-.{4})$`);

export interface RunId {
  /** The id without its time, which is the name of a declared schedule. */
  readonly schedule: string;
  /** The scheduled time, in epoch ms. */
  readonly at: number;
}

/** Splits the id of a regular run. Returns null for any other id. */
export function parseRunId(id: string): RunId | null {
  const [, schedule, time = ''] = RUN_ID.exec(id) ?? [];
  const date = new Date(time);
  return schedule !== undefined && date.toJSON() === time ? { schedule, at: date.getTime() } : null;
}

/** Returns null unless the job is a regular run of a schedule that the handler of its type declares. */
export function declaredRunOf({ id, type }: { readonly id: string; readonly type: string }): RunId | null {
  const run = id.startsWith(type) ? parseRunId(id) : null;
  return run?.schedule.startsWith(`${type}:`) ? run : null;
}

/**
 * Like `declaredRunOf`, but returns null if the job has started or has been cancelled.
 *
 * @param now includes a cancelled run after this time, because deleting its job would restore it
 */
export function pendingRunOf(job: Pick<JobRecord, 'id' | 'type' | 'starts' | 'finishedAt'>, now = Infinity): RunId | null {
  const run = job.starts === 0 ? declaredRunOf(job) : null;
  return run && (job.finishedAt === null || run.at > now) ? run : null;
}

/** Returns the name of the stored or declared schedule in the id of a regular or extra run, or null for any other id. */
export function scheduleNameOf(id: string): string | null {
  const schedule = RUN_ID.exec(id)?.[1] ?? null;
  return schedule?.startsWith(STORED_PREFIX) ? schedule.slice(STORED_PREFIX.length) : schedule;
}

/**
 * Returns the time for which a declared or stored schedule has planned this job, in epoch ms. Unlike `job.runAt`, it does not change when
 * the job is retried, moved, run early or started over. Returns null for any other job, including the extra job of `schedules.run`.
 */
export function scheduledAt(job: { readonly id: string; readonly type: string }): number | null {
  const { dedupeKey, meta } = job as Partial<JobRecord>;
  // The key of a copy contains the id of its original. A copy of a copy has the time only in its metadata, which other jobs can inherit.
  const original = /^start-over:(.+):\d+$/.exec(dedupeKey ?? '')?.[1];
  const id = original ?? job.id;
  const copied = original === undefined ? null : Date.parse(meta?.[SCHEDULED_AT_ENTRY] ?? '') || null;
  return (id.startsWith(STORED_PREFIX) ? parseRunId(id) : declaredRunOf({ id, type: job.type }))?.at ?? copied;
}

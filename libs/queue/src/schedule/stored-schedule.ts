import { InvalidArgumentError, refuseUnknownOptions, type JobMeta, type ScheduleChange, type ScheduleRecord } from '@orchd/storage';
import { payloadText, type JobRequest } from '../job/job-request.js';
import type { JobSchedule } from './job-schedule.js';
import { firstRuns, lastRuns, readTiming } from './timing.js';

/**
 * What happens to runs that are missed during an outage. `one` enqueues a single job for all of them, and `none` skips them. A number up
 * to 100 enqueues a job for each of that many latest runs.
 */
export type MissedRuns = 'one' | 'none' | number;

/** The definition of a schedule that is created at run time. */
export interface ScheduleRequest<P = unknown> extends JobSchedule<P> {
  /** The type of its jobs. */
  readonly type: string;
  /** The queue for its jobs. Default: the queue of the type's handler. */
  readonly queue?: string;
  /** Metadata for each job. */
  readonly meta?: JobMeta;
  /** What happens to runs that are missed during an outage. Default: `one`. */
  readonly missed?: MissedRuns;
}

/** The JSON in a `ScheduleRecord`. This is a stored format, so fields may be added but never changed. */
export interface StoredSchedule {
  readonly request: ScheduleRequest;
  /** Increases when the schedule is edited, paused or resumed, but not when it runs. */
  readonly version: number;
  readonly paused: boolean;
  /** The first run that has no job yet, in epoch ms. */
  readonly nextAt: number | null;
  /** The latest run that got a job. */
  readonly lastAt: number | null;
  /** The latest run that was missed and got no job. */
  readonly skippedAt?: number;
}

const MAX_MISSED = 100;
/** The definition is rewritten on every run, so its JSON is limited to this many characters. */
const MAX_REQUEST_LENGTH = 16_384;
/** A run that is later than this counts as missed, and its schedule is overdue. */
export const ON_TIME_MS = 60_000;

/** Validates a request and normalizes it, so that equivalent requests compare equal. Throws `invalid_argument` with the field. */
export function checkedRequest(request: ScheduleRequest): ScheduleRequest {
  if (typeof request !== 'object' || request === null) throw new InvalidArgumentError('schedule', 'must be an object');
  const { type, queue, payload = null, meta = {}, cron, timeZone, everyMs, missed = 'one', ...others } = request;
  refuseUnknownOptions('a schedule', others);
  readTiming(request);
  if (missed !== 'one' && missed !== 'none' && !(Number.isInteger(missed) && missed >= 1 && missed <= MAX_MISSED))
    throw new InvalidArgumentError('missed', `must be 'one', 'none' or an integer 1..${MAX_MISSED}`);
  payloadText(payload);
  const timing = cron === undefined ? { everyMs } : { cron: cron.trim().split(/\s+/).join(' '), timeZone: timeZone ?? 'UTC' };
  const text = JSON.stringify({ type, queue, payload, meta, ...timing, missed });
  if (text.length > MAX_REQUEST_LENGTH)
    throw new InvalidArgumentError('payload', `must not make the schedule longer than ${MAX_REQUEST_LENGTH} characters of JSON`);
  return JSON.parse(text) as ScheduleRequest;
}

export function decodeSchedule({ text }: ScheduleRecord): StoredSchedule {
  return JSON.parse(text) as StoredSchedule;
}

export function encodeSchedule(schedule: StoredSchedule): ScheduleChange['next'] {
  return { text: JSON.stringify(schedule), dueAt: schedule.nextAt };
}

/** Returns null if the schedule never runs again. */
export function nextRunAt(request: JobSchedule, now: number): number | null {
  const at = readTiming(request)(now);
  return Number.isFinite(at) ? at : null;
}

/**
 * Returns the runs that get a job now, oldest first.
 *
 * @param watchedSince when this process started polling without a failure. Runs since then are late because it was busy, not missed.
 */
export function dueRuns({ request, nextAt }: StoredSchedule, now: number, watchedSince: number): number[] {
  const { missed } = request;
  if (nextAt === null) return [];
  const next = readTiming(request);
  const late = firstRuns(next, Infinity, Math.max(nextAt - 1, watchedSince, now - ON_TIME_MS), now);
  if (late[0] === nextAt) return late;
  const runs = lastRuns(next, Math.max(late.length, typeof missed === 'number' ? missed : 1), nextAt - 1, now);
  return missed === 'none' ? runs.filter((at) => now - at <= ON_TIME_MS) : runs;
}

/** Returns the latest due run that is not among `runs`, which come from `dueRuns`. */
export function lastSkippedRun({ request, nextAt }: StoredSchedule, runs: readonly number[], now: number): number | undefined {
  if (nextAt === null || runs[0] === nextAt) return undefined;
  return lastRuns(readTiming(request), 1, nextAt - 1, runs[0] === undefined ? now : runs[0] - 1)[0];
}

export function jobOf({ type, queue, payload, meta }: ScheduleRequest): JobRequest {
  return { type, queue, payload, meta };
}

/** Every process computes the same ID, so the storage deduplicates their requests into one job (R11). */
export function jobIdAt(name: string, at: number): string {
  return `schedule:${name}:${new Date(at).toISOString()}`;
}

import { Cron, CronPattern } from 'croner';
import { InvalidArgumentError, LIMITS } from '@orchd/storage/core';
import { readInstant, type Instant } from '../job/instant.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import { findAmbiguities } from './ambiguity.js';
import { expandShortSteps } from './short-steps.js';
import { trimSteppedRanges } from './stepped-ranges.js';
import { firstReachedAt, resolveTimeZone, toLocalTime } from './time-zone.js';

/** When a schedule runs. Set either `cron` or `everyMs`. */
export interface ScheduleTiming {
  /**
   * A cron expression: minute, hour, day of the month, month and weekday (Sunday is 0 or 7). An optional sixth field in front gives the seconds.
   * Names such as `@daily` also work. An expression that means something else in another scheduler is rejected.
   */
  readonly cron?: string;
  /** The IANA name of the time zone for `cron`, such as `Europe/Berlin`. Default: `UTC`. */
  readonly timeZone?: string;
  /** An interval of at least 1000 ms. It counts from `startAt`, or else from the Unix epoch, so all processes agree on the runs. */
  readonly everyMs?: number;
  /**
   * The earliest time of a run. With `everyMs`, it is the time of the first run. Default: no limit.
   *
   * It is inclusive, and is a `Date`, epoch milliseconds or an ISO 8601 string with an offset. `timeZone` does not apply to it. A stored
   * schedule that is created within 10 seconds after its `startAt` still gets its first run. An older `startAt`, or a replaced schedule,
   * does not make up earlier runs.
   */
  readonly startAt?: Instant;
  /**
   * The latest time of a run. Default: no limit.
   *
   * It is inclusive, and has the same forms as `startAt`. Missed runs are made up, and jobs are retried, even after `endAt`. A finished
   * schedule stays in the list, and you can still run it now. It continues if you raise `endAt` or `maxRuns`.
   */
  readonly endAt?: Instant;
}

/** Returns the first run after a timestamp, in epoch ms, or Infinity if there is none. */
export type NextRun = (afterMs: number) => number;

type ErrorFactory = (problem: string, field?: string) => Error;

const MIN_INTERVAL_MS = 1000;
/** A parsed expression takes about 80 kB. Schedules that are due at the same time mostly share a few expressions. */
const MAX_CACHED = 128;
const CRON_SHAPE = /^\s*(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|\S+(\s+\S+){4,5})\s*$/i;

/** The parsed expressions by time zone and pattern, least recently used first. */
const cached = new Map<string, NextRun>();

const invalidField: ErrorFactory = (problem, field = 'schedule') => new InvalidArgumentError(field, problem);

/** Parses a timing. If a field is invalid, it throws the error that `invalid` creates. */
export function readTiming(timing: ScheduleTiming, invalid = invalidField): NextRun {
  const { startAt = 0, endAt = Infinity } = windowOf(timing, invalid);
  if (endAt < startAt) throw invalid('must not be before the start of the schedule', 'endAt');
  const next = readRepetition(timing, startAt, invalid);
  return (after) => {
    const at = next(Math.max(after, startAt - 1));
    return at > endAt ? Infinity : at;
  };
}

/** Returns `startAt` and `endAt` in epoch ms, and omits those that are not set. */
export function windowOf(timing: ScheduleTiming, invalid = invalidField): { startAt?: number; endAt?: number } {
  const window: { startAt?: number; endAt?: number } = {};
  for (const field of ['startAt', 'endAt'] as const) {
    if (timing[field] == null) continue;
    const read = readInstant(timing[field]);
    if ('problem' in read) throw invalid(read.problem, field);
    window[field] = read.ms;
  }
  return window;
}

function readRepetition({ cron, timeZone, everyMs }: ScheduleTiming, startAt: number, invalid: ErrorFactory): NextRun {
  if ((cron === undefined) === (everyMs === undefined)) throw invalid('must have either cron or everyMs');
  if (everyMs !== undefined && timeZone !== undefined) throw invalid('can only be combined with cron', 'timeZone');
  if (timeZone !== undefined && resolveTimeZone(timeZone) === null) {
    const advice = findAmbiguities({ timeZone })[0]?.problem;
    throw invalid(advice ?? 'must be the IANA name of a time zone, such as Europe/Berlin', 'timeZone');
  }
  try {
    return cron === undefined ? byInterval(everyMs!, startAt) : byCron(cron, timeZone ?? 'UTC');
  } catch (error) {
    const advice = findAmbiguities({ cron })[0]?.problem;
    throw invalid(advice ?? (error as Error).message.replace(/^CronPattern: /, ''), cron === undefined ? 'everyMs' : 'cron');
  }
}

/** Throws `invalid_argument` if the expression or the time zone means something else in another system, or the interval is a timestamp. */
export function assertUnambiguous(timing: ScheduleTiming): void {
  rejectTimestamp('everyMs', timing.everyMs, 'To set the time of the first run, use startAt');
  const [ambiguity] = findAmbiguities(timing);
  if (ambiguity) throw new InvalidArgumentError(ambiguity.field, ambiguity.problem);
}

/**
 * Returns the form of an expression that is parsed, stored and reported. If explicit ranges leave it ambiguous, it keeps its short steps
 * and stays invalid. Otherwise AWS's `0/5 * * * ? *` would run every five seconds instead of every five minutes.
 */
export function portableCron(cron: string): string {
  const expanded = expandShortSteps(cron);
  return [cron, expanded].every((one) => findAmbiguities({ cron: one }).length > 0) ? cron : expanded;
}

/** Describes an `endAt` that has passed, or returns null. */
export function endProblem(timing: ScheduleTiming, now: number): string | null {
  const { endAt = Infinity } = windowOf(timing);
  return endAt < now
    ? `Its end, ${new Date(endAt).toISOString()}, is in the past, so it has no further runs unless you set a later endAt`
    : null;
}

/** Returns the first `count` runs after `after`, up to and including `until`. */
export function firstRuns(next: NextRun, count: number, after: number, until = Number.MAX_SAFE_INTEGER): number[] {
  const runs: number[] = [];
  while (runs.length < count) {
    const at = next(runs.at(-1) ?? after);
    if (at > until) break;
    runs.push(at);
  }
  return runs;
}

/** Returns the last `count` runs in the same range. It bisects, because a month-long outage can span millions of runs. */
export function lastRuns(next: NextRun, count: number, after: number, until: number): number[] {
  const tooMany = 2 * count + 1;
  for (let [early, from, late] = [after, after, until]; ; from = Math.floor((early + late) / 2)) {
    const runs = firstRuns(next, tooMany, from, until);
    if (runs.length === tooMany) early = from;
    else if (runs.length < count && from > after) late = from;
    else return runs.slice(-count);
    if (late - early <= 1) return runs.slice(-count);
  }
}

function byInterval(everyMs: number, startAt: number): NextRun {
  if (!Number.isSafeInteger(everyMs) || everyMs < MIN_INTERVAL_MS || everyMs > LIMITS.durationMs) {
    throw new Error(`must be an integer ${MIN_INTERVAL_MS}..${LIMITS.durationMs}`);
  }
  return (after) => startAt + (Math.floor((after - startAt) / everyMs) + 1) * everyMs;
}

function byCron(pattern: string, timeZone: string): NextRun {
  // croner would also accept a date, which runs only once.
  if (typeof pattern !== 'string' || !CRON_SHAPE.test(pattern)) throw new Error('must have five or six fields, such as 30 3 * * MON');
  const key = `${timeZone} ${pattern}`;
  const next = cached.get(key) ?? parseCron(portableCron(pattern), timeZone);
  cached.delete(key);
  cached.set(key, next);
  if (cached.size > MAX_CACHED) cached.delete(cached.keys().next().value!);
  return next;
}

function parseCron(pattern: string, timeZone: string): NextRun {
  const trimmed = trimSteppedRanges(pattern);
  const next = remembering(hasFixedTimes(trimmed) ? oncePerLocalTime(trimmed, timeZone) : byCroner(trimmed, { timezone: timeZone }));
  if (next(Date.now()) === Infinity) throw new Error(`'${pattern}' never matches a date`);
  return next;
}

/** Reuses the last answer, which holds for every timestamp up to that run. Schedules that share an expression ask the same question. */
function remembering(next: NextRun): NextRun {
  let last = { after: Infinity, at: Infinity };
  return (after) => {
    if (after < last.after || after >= last.at) last = { after, at: next(after) };
    return last.at;
  };
}

function byCroner(pattern: string, zone: { timezone: string } | { utcOffset: number }): NextRun {
  const cron = new Cron(pattern, { ...zone, mode: '5-or-6-parts' });
  return (after) => cron.nextRun(new Date(after))?.getTime() ?? Infinity;
}

/** As in crontab, an expression lists times of day unless its minute or hour is a wildcard. A range of all 24 hours counts as one. */
function hasFixedTimes(pattern: string): boolean {
  const minuteAndHour = pattern.trim().split(/\s+/).slice(-5, -3);
  if (pattern.includes(':') || minuteAndHour.some((field) => /^[*?]/.test(field))) return false;
  return new CronPattern(pattern).hour.includes(0);
}

/**
 * Runs each matching local time once, even if a clock change skips or repeats it. croner's own rule does not cover ranges with steps, and
 * it loses the run when the clocks jump across midnight, as they do in Greenland.
 */
function oncePerLocalTime(pattern: string, timeZone: string): NextRun {
  const nextLocalTime = byCroner(pattern, { utcOffset: 0 });
  return (after) => {
    for (let local = nextLocalTime(toLocalTime(after, timeZone)); local !== Infinity; local = nextLocalTime(local)) {
      const at = firstReachedAt(local, timeZone);
      if (at > after) return at;
    }
    return Infinity;
  };
}

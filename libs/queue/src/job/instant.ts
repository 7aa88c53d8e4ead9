// Threads and processes load this file, so it must not import the storage package. It describes Temporal's types by their shape, because
// neither an application's `lib` nor its build of Node needs to have them.
import { isDate } from 'node:util/types';
import { invalidArgument } from '../mistakes/invalid-argument.js';

/** A timestamp: epoch milliseconds, a `Date`, a `Temporal.Instant` or `ZonedDateTime`, or an ISO 8601 string with an offset. */
export type Instant = number | Date | { readonly epochMilliseconds: number } | string;

/**
 * How long a wait takes, in milliseconds or as a `Temporal.Duration`, or the time at which it ends. The days of a `Duration` have 24 hours,
 * so pass a `ZonedDateTime` for a local time.
 */
export type WaitTime = number | { readonly [Symbol.toStringTag]: 'Temporal.Duration' } | Exclude<Instant, number>;

interface Duration {
  total(options: { unit: 'millisecond'; relativeTo: string }): number;
}

/** A number in this range is probably in seconds (1973 to 5138), because in milliseconds it would be before 1974. */
const FIRST_SECONDS = 1e8;
const LAST_SECONDS = 1e11;
const LAST_MS = Date.UTC(9999, 11, 31, 23, 59, 59, 999);
const TIMES = 'a Date, a Temporal.Instant or ZonedDateTime, or an ISO string with a time zone';
const ISO = /^(\d{4})-(\d\d)-(\d\d)[T ](\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?(Z|[+-]\d\d:?\d\d)?(?:\[[^\]]*\])*$/i;

/**
 * Converts a timestamp to epoch milliseconds, or describes why it is invalid. Unix seconds and microseconds are rejected, because read as
 * milliseconds they would run a job immediately or never.
 */
export function readInstant(value: unknown): { readonly ms: number } | { readonly problem: string } {
  if (typeof value === 'string') return readText(value);
  const ms = typeof value === 'number' ? value : epochMsOf(value);
  if (ms === undefined) return { problem: `must be epoch milliseconds, ${TIMES}` };
  if (isDate(value) && Number.isNaN(ms)) return { problem: 'is an invalid Date' };
  if (!Number.isSafeInteger(ms) || (ms < 0 && ms === value)) return { problem: 'must be an integer of epoch milliseconds, 0 or more' };
  if (ms >= FIRST_SECONDS && ms < LAST_SECONDS)
    return { problem: `must be epoch milliseconds, but ${ms} looks like seconds. Did you mean ${ms * 1000}?` };
  if (ms > LAST_MS) return { problem: `must be epoch milliseconds, but ${ms} is after the year 9999` };
  return { ms: Math.max(0, ms) };
}

/** Like {@link readInstant}, but throws `invalid_argument` for the field. */
export function timestampMs(field: string, value: Instant): number {
  const read = readInstant(value);
  if ('problem' in read) throw invalidArgument(field, read.problem);
  return read.ms;
}

/** Returns the length of a wait that starts at `now`, or the time of its end. A number is returned unchecked. */
export function readWaitTime(field: string, time: WaitTime, now: number): number | { readonly at: number } {
  if (typeof time === 'number') return time;
  if (Object.prototype.toString.call(time) === '[object Temporal.Duration]')
    return Math.ceil((time as unknown as Duration).total({ unit: 'millisecond', relativeTo: new Date(now).toISOString().slice(0, 10) }));
  if (typeof time === 'string' ? ISO.test(time.trim()) : epochMsOf(time) !== undefined) return { at: timestampMs(field, time as Instant) };
  throw invalidArgument(field, `must be milliseconds, a Temporal.Duration, ${TIMES}`);
}

function epochMsOf(value: unknown): number | undefined {
  return isDate(value) ? value.getTime() : (value as { epochMilliseconds?: number } | null | undefined)?.epochMilliseconds;
}

function readText(text: string): { readonly ms: number } | { readonly problem: string } {
  const [, year, month, day, time, zone] = ISO.exec(text.trim()) ?? [];
  if (year === undefined)
    return { problem: `must be epoch milliseconds or an ISO string with a time zone, such as '2030-01-31T08:00:00+01:00'` };
  const local = text.trim().split('[')[0]!;
  if (zone === undefined) return { problem: `must include a time zone, such as '${local}Z' for UTC or '${local}+01:00'` };
  const date = `${year}-${month}-${day}`;
  const ms = Date.parse(`${date}T${time!.replace(',', '.')}${zone.toUpperCase().replace(/^(...)(\d\d)$/, '$1:$2')}`);
  // `Date.parse` would read 31 February as a day in March.
  if (Number.isNaN(ms) || new Date(`${date}T00:00Z`).toISOString().slice(0, 10) !== date) {
    return { problem: `'${text.trim()}' is not a valid date and time` };
  }
  return { ms: Math.max(0, ms) };
}

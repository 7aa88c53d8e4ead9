import { isDate } from 'node:util/types';
import { InvalidArgumentError } from '@orchd/storage/core';

/** A timestamp: epoch milliseconds, a `Date`, or an ISO 8601 string with a time zone. */
export type Instant = number | Date | string;

/** A number in this range is probably in seconds (1973 to 5138), because in milliseconds it would be before 1974. */
const FIRST_SECONDS = 1e8;
const LAST_SECONDS = 1e11;
const LAST_MS = Date.UTC(9999, 11, 31, 23, 59, 59, 999);
const ISO = /^(\d{4})-(\d\d)-(\d\d)[T ](\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?(Z|[+-]\d\d:?\d\d)?$/i;

/**
 * Converts a timestamp to epoch milliseconds, or describes why it is invalid. Unix seconds and microseconds are rejected, because read as
 * milliseconds they would run a job immediately or never.
 */
export function readInstant(value: unknown): { readonly ms: number } | { readonly problem: string } {
  if (typeof value === 'string') return readText(value);
  if (typeof value !== 'number' && !isDate(value))
    return { problem: 'must be epoch milliseconds, a Date or an ISO string with a time zone' };
  const ms = Number(value);
  if (isDate(value) && Number.isNaN(ms)) return { problem: 'is an invalid Date' };
  if (!Number.isSafeInteger(ms) || (ms < 0 && !isDate(value))) return { problem: 'must be an integer of epoch milliseconds, 0 or more' };
  if (ms >= FIRST_SECONDS && ms < LAST_SECONDS)
    return { problem: `must be epoch milliseconds, but ${ms} looks like seconds. Did you mean ${ms * 1000}?` };
  if (ms > LAST_MS) return { problem: `must be epoch milliseconds, but ${ms} is after the year 9999` };
  return { ms: Math.max(0, ms) };
}

/** Like {@link readInstant}, but throws `invalid_argument` for the field. */
export function timestampMs(field: string, value: Instant): number {
  const read = readInstant(value);
  if ('problem' in read) throw new InvalidArgumentError(field, read.problem);
  return read.ms;
}

function readText(text: string): { readonly ms: number } | { readonly problem: string } {
  const [, year, month, day, time, zone] = ISO.exec(text.trim()) ?? [];
  if (year === undefined)
    return { problem: `must be epoch milliseconds or an ISO string with a time zone, such as '2030-01-31T08:00:00+01:00'` };
  if (zone === undefined) return { problem: `must include a time zone, such as '${text.trim()}Z' for UTC or '${text.trim()}+01:00'` };
  const date = `${year}-${month}-${day}`;
  const ms = Date.parse(`${date}T${time!.replace(',', '.')}${zone.toUpperCase().replace(/^(...)(\d\d)$/, '$1:$2')}`);
  // `Date.parse` would read 31 February as a day in March.
  if (Number.isNaN(ms) || new Date(`${date}T00:00Z`).toISOString().slice(0, 10) !== date) {
    return { problem: `'${text.trim()}' is not a valid date and time` };
  }
  return { ms: Math.max(0, ms) };
}

// Threads and processes load this file, so it must not import the storage package.
import { invalidArgument } from './invalid-argument.js';

const YEAR_MS = 365 * 86_400_000;
/** A smaller number is a plausible duration, even if a test has set the clock to 1970. As a timestamp, this is in 2001. */
const MIN_TIMESTAMP_MS = 1e12;
/** Applications park jobs for 50 or 100 years on purpose, so only a value this close to the current time is a timestamp. */
const MAX_DISTANCE_MS = 2 * YEAR_MS;

/**
 * Throws `invalid_argument` if a duration is a timestamp, as in `new SnoozeJob(Date.now() + 60_000)`. Call it only for new input, because
 * version 1.1.0 stored such durations.
 */
export function rejectTimestamp(field: string, ms: unknown, advice = 'Subtract the current time from it'): void {
  if (!isTimestamp(ms)) return;
  throw invalidArgument(field, `must be a duration, but ${ms} is a timestamp and would mean ${Math.round(ms / YEAR_MS)} years. ${advice}`);
}

/** It compares with `Date.now()` and not with the queue's clock, because that is where applications get their timestamps. */
function isTimestamp(ms: unknown): ms is number {
  if (typeof ms !== 'number' || ms < MIN_TIMESTAMP_MS) return false;
  // A constant such as 60 years must not become invalid when the clock approaches it.
  return Math.abs(ms - Date.now()) <= MAX_DISTANCE_MS && ms % YEAR_MS !== 0;
}

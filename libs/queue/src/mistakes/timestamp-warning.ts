const YEAR_MS = 365.25 * 86_400_000;
/** A smaller number is a plausible duration, even if a test has set the clock to 1970. As a timestamp, this is in 2001. */
const MIN_TIMESTAMP_MS = 1e12;
/** Applications park jobs for 50 or 100 years on purpose, so only a value this close to the current time is suspicious. */
const MAX_DISTANCE_MS = 2 * YEAR_MS;

/**
 * Returns a warning if a duration is probably a timestamp, as in `new SnoozeJob(Date.now() + 60_000)`. This is a guess, so the duration
 * still applies. It compares with `Date.now()` and not with the queue's clock, because that is where applications get their timestamps.
 *
 * @param field the option or call that received the duration
 * @param alternative how to specify a point in time
 */
export function timestampWarning(field: string, ms: unknown, alternative = 'subtract Date.now() from it'): string | undefined {
  if (!isTimestamp(ms)) return undefined;
  const problem = `${field} expects a duration, but ${ms} looks like a timestamp and means ${Math.round(ms / YEAR_MS)} years`;
  return `${problem}. To wait until a point in time, ${alternative}`;
}

function isTimestamp(ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= MIN_TIMESTAMP_MS && Math.abs(ms - Date.now()) <= MAX_DISTANCE_MS;
}

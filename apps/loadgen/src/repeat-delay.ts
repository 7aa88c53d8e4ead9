const BASE_MS = 10;
const CAP_MS = 250;

/**
 * Returns how long to wait before a retry. A valid `Retry-After` (seconds or a date) is followed, with a minimum of 10 ms. Otherwise the delay
 * doubles from 10 ms to 250 ms, plus 0-50% of jitter, so that clients do not all return to a restarted server at once.
 *
 * `failures` starts at 1, and `random` is between 0 and 1. A date in `retryAfter` is compared with `wallClockMs`.
 */
export function repeatDelayMs(failures: number, retryAfter: string | undefined, random: number, wallClockMs: number): number {
  const asked = retryAfter === undefined ? undefined : readRetryAfter(retryAfter.trim(), wallClockMs);
  if (asked !== undefined) return Math.max(BASE_MS, asked);
  const delay = Math.min(CAP_MS, BASE_MS * 2 ** (failures - 1));
  return delay + delay * 0.5 * random;
}

function readRetryAfter(text: string, wallClockMs: number): number | undefined {
  if (/^\d+$/.test(text)) return Number(text) * 1000;
  const date = Date.parse(text);
  return Number.isNaN(date) ? undefined : date - wallClockMs;
}

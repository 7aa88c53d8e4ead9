// Writes and reads the durations of forms, in the notation of the command line.
import { ApiError } from './api.js';

const UNITS = [
  ['d', 86_400_000, /^(d|days?)$/i],
  ['h', 3_600_000, /^(h|hrs?|hours?)$/i],
  ['m', 60_000, /^(m|mins?|minutes?)$/i],
  ['s', 1000, /^(s|secs?|seconds?)$/i],
  ['ms', 1, /^(ms|msecs?|milliseconds?)$/i],
] as const;
/** A longer number could become Infinity, which JSON would send as null. */
const AMOUNTS = /(\d{1,12}(?:\.\d+)?) *([a-z]+) */giy;
const AMBIGUOUS_UNIT = 'The unit M can mean months or minutes. Write m for minutes, or d for days.';

export function durationText(ms: number): string {
  const [unit, length] = UNITS.find(([, size]) => ms % size === 0)!;
  return `${ms / length}${unit}`;
}

/** Converts a duration such as `90s`, `1.5h` or `1h30m` to milliseconds. Returns undefined for any other text. */
export function readDuration(field: string, text: string): number | undefined {
  if (/^[\d.]+ *M(?![A-Za-z])/.test(text)) throw new ApiError(400, 'invalid_argument', AMBIGUOUS_UNIT, { [field]: AMBIGUOUS_UNIT });
  let ms = 0;
  const rest = text.replace(AMOUNTS, (match, amount: string, unit: string) => {
    const length = UNITS.find(([, , names]) => names.test(unit))?.[1];
    if (length === undefined) return match;
    ms += Number(amount) * length;
    return '';
  });
  return rest === '' && text !== '' ? Math.round(ms) : undefined;
}

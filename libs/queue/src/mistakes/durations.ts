import { checkDuration, type Check } from '@orchd/storage/internal';
import { rejectTimestamp } from './timestamps.js';

/** Checks a duration that an application has passed. The storage's own check accepts a timestamp, because a stored job may have one. */
export function checkGivenDuration(field: string, ms: number, min = 0): number {
  rejectTimestamp(field, ms);
  return checkDuration(field, ms, min);
}

/** The same check, for a table of options. */
export function isDuration(min = 0): Check {
  return (field, ms: number) => checkGivenDuration(field, ms, min);
}

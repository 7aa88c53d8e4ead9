// Threads and processes load this file, so it must not import the storage package.
import { invalidArgument } from '../mistakes/invalid-argument.js';
import { checkInteger, MAX_WAIT_MS, namesWithValues, shown } from '../mistakes/plain-checks.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import type { BackoffOptions } from './retry-delay.js';

/** Throws `invalid_argument` for an invalid value, an unknown option or a timestamp. */
export function checkBackoff(field: string, backoff: BackoffOptions): void {
  const [unknown] = checkBackoffValues(field, backoff);
  if (unknown !== undefined)
    throw invalidArgument(`${field}.${unknown}`, `is not an option of ${field}, which takes baseMs, capMs, delayMs, jitter`);
  rejectBackoffTimestamps(field, backoff);
}

/** Throws `invalid_argument` for an invalid value. It only returns the names of unknown options, because a step that has started keeps them. */
export function checkBackoffValues(field: string, backoff: BackoffOptions): string[] {
  if (typeof backoff !== 'object' || backoff === null) throw invalidArgument(field, 'must be { baseMs, capMs } or { delayMs }');
  const { baseMs, capMs, delayMs, jitter = 0, ...others } = backoff;
  checkInteger(`${field}.baseMs`, baseMs, 0, MAX_WAIT_MS);
  checkInteger(`${field}.capMs`, capMs, 0, MAX_WAIT_MS);
  if (typeof delayMs !== 'function') checkInteger(`${field}.delayMs`, delayMs, 0, MAX_WAIT_MS);
  if (delayMs !== undefined && (baseMs ?? capMs) !== undefined) {
    throw invalidArgument(`${field}.delayMs`, 'cannot be combined with baseMs or capMs');
  }
  if (typeof jitter !== 'number' || !(jitter >= 0 && jitter <= 1)) {
    throw invalidArgument(`${field}.jitter`, `must be a number from 0 to 1, not ${shown(jitter)}`);
  }
  return namesWithValues(others);
}

/** Throws `invalid_argument` if a delay of the backoff is a timestamp. */
export function rejectBackoffTimestamps(field: string, backoff: BackoffOptions | undefined): void {
  for (const name of ['baseMs', 'capMs', 'delayMs'] as const) rejectTimestamp(`${field}.${name}`, backoff?.[name]);
}

// Threads and processes load this file, so it cannot use the option checks of the storage package.
import { inspect } from 'node:util';
import type { BackoffOptions } from '../backoff/retry-delay.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import { invalidArgument } from './context-errors.js';

/** Gives a step its own attempts. Between them, the job waits without a worker and without using one of its own attempts. */
export interface StepOptions {
  /** How many attempts may fail before the failure is final. Defaults to the job's `maxAttempts`, or to 1 with `atMostOnce`. */
  readonly maxAttempts?: number;
  /** The delay between attempts. Defaults to the job's backoff. */
  readonly backoff?: BackoffOptions;
  /**
   * Aborts the `signal` of an attempt after this many milliseconds. The attempt fails with a `TimeoutError` if the function returns at once, or
   * checks the signal afterwards. Any other late value is saved. Defaults to 0, for no limit.
   */
  readonly timeoutMs?: number;
}

/** This is `LIMITS.durationMs` (100 years). */
export const MAX_WAIT_MS = 3_155_760_000_000;
/** This is `LIMITS.attempts`. */
const MAX_ATTEMPTS = 1000;
/** This is the longest delay of a timer, about 24 days. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/**
 * Throws `invalid_argument` for an invalid value, and returns the names of unknown options.
 *
 * @param prefix the start of the field in the error
 */
export function checkStepOptions({ maxAttempts, timeoutMs, backoff, ...others }: StepOptions, prefix = ''): string[] {
  checkInteger(`${prefix}maxAttempts`, maxAttempts, 1, MAX_ATTEMPTS);
  checkInteger(`${prefix}timeoutMs`, timeoutMs, 0, MAX_TIMEOUT_MS);
  return [...namesWithValues(others), ...(backoff === undefined ? [] : checkBackoff(`${prefix}backoff`, backoff))];
}

/** Throws `invalid_argument` if a delay of the backoff is a timestamp. */
export function rejectStepTimestamps({ backoff }: StepOptions, prefix = ''): void {
  for (const name of ['baseMs', 'capMs', 'delayMs'] as const) rejectTimestamp(`${prefix}backoff.${name}`, backoff?.[name]);
}

/** Returns undefined if neither is given. */
export function mergeStepOptions(own: StepOptions | undefined, defaults: StepOptions | undefined): StepOptions | undefined {
  if (!own || !defaults) return own ?? defaults;
  const { maxAttempts = defaults.maxAttempts, backoff = defaults.backoff, timeoutMs = defaults.timeoutMs } = own;
  return { maxAttempts, backoff, timeoutMs };
}

function checkBackoff(field: string, backoff: BackoffOptions): string[] {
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
  return namesWithValues(others).map((name) => `backoff.${name}`);
}

/** An option that is undefined counts as omitted. */
export function namesWithValues(options: object): string[] {
  return Object.entries(options).flatMap(([name, value]) => (value === undefined ? [] : name));
}

export function checkInteger(field: string, value: number | undefined, min: number, max: number): void {
  if (value === undefined || (Number.isInteger(value) && value >= min && value <= max)) return;
  throw invalidArgument(field, `must be an integer from ${min} to ${max}, not ${shown(value)}`);
}

function shown(value: unknown): string {
  return inspect(value, { depth: -1, maxStringLength: 40 });
}

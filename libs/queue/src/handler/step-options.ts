// Threads and processes load this file, so it cannot use the option checks of the storage package.
import { checkBackoffValues } from '../backoff/backoff-checks.js';
import type { BackoffOptions } from '../backoff/retry-delay.js';
import { checkInteger, namesWithValues } from '../mistakes/plain-checks.js';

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
  const unknownInBackoff = backoff === undefined ? [] : checkBackoffValues(`${prefix}backoff`, backoff);
  return [...namesWithValues(others), ...unknownInBackoff.map((name) => `backoff.${name}`)];
}

/** Returns undefined if neither is given. */
export function mergeStepOptions(own: StepOptions | undefined, defaults: StepOptions | undefined): StepOptions | undefined {
  if (!own || !defaults) return own ?? defaults;
  const { maxAttempts = defaults.maxAttempts, backoff = defaults.backoff, timeoutMs = defaults.timeoutMs } = own;
  return { maxAttempts, backoff, timeoutMs };
}

import { backoffDelayMs, LIMITS, type BackoffBounds, type JobRecord } from '@orchd/storage/core';
import { toJob, type Job } from '../job/job.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import { checkedDelay } from './checked-delay.js';

/**
 * Returns the delay before the next attempt, in milliseconds. It must be synchronous, and is not called after the last attempt.
 * If it throws or returns a timestamp, the default backoff applies.
 *
 * @param attempt the number of the attempt that has failed, starting at 1
 * @param error what the handler threw, or an error that describes the timeout or crash
 */
export type BackoffFunction = (attempt: number, error: Error, job: Job) => number;

/** The delay between the attempts of a handler's jobs. By default it doubles from `baseMs` up to `capMs`. */
export interface BackoffOptions extends Partial<BackoffBounds> {
  /** A fixed delay or a function, instead of the doubling delay. It is not capped, and it also applies to jobs with their own `backoff`. */
  readonly delayMs?: number | BackoffFunction;
  /** Lengthens each delay by a random fraction up to this value, from 0 to 1. Defaults to 0 with `delayMs`, and to 0.5 otherwise. */
  readonly jitter?: number;
}

/** Returns the delay after the job's current attempt (R5). Throws if the handler's function throws or returns an invalid value. */
export function retryDelayMs(job: JobRecord, { delayMs, jitter }: BackoffOptions, error: () => Error, random: () => number): number {
  const attempt = job.attempts + 1;
  const ms = typeof delayMs === 'function' ? checkedDelay(delayMs(attempt, error(), toJob(job))) : delayMs;
  rejectTimestamp('the delay', ms);
  if (ms === undefined && jitter === undefined) return backoffDelayMs(job.backoff, attempt, random);
  const plainMs = ms ?? backoffDelayMs(job.backoff, attempt, () => 0);
  return Math.min(LIMITS.durationMs, Math.round(plainMs * (1 + random() * (jitter ?? 0))));
}

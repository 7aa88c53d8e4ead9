import { inspect } from 'node:util';
import { InvalidArgumentError, LIMITS } from '@orchd/storage';
import { HANDLER_OUTCOME, type HandlerOutcome } from './handler-outcome.js';

/** Throw this from a handler if another attempt would not help. The job becomes dead immediately, with the error code `discarded`. */
export class DiscardJob extends Error {
  override readonly name = 'DiscardJob';
  readonly [HANDLER_OUTCOME]: HandlerOutcome = { verb: 'discard' };

  /** @param reason becomes the message of the job's error */
  constructor(reason: string, options?: { cause?: unknown }) {
    super(reason, options);
  }
}

/**
 * Throw this from a handler to run the job again later without using an attempt.
 *
 * A job that keeps snoozing for less than 10 ms is slowed to ten runs per second after 25 releases, and a warning is logged.
 */
export class SnoozeJob extends Error {
  override readonly name = 'SnoozeJob';
  readonly [HANDLER_OUTCOME]: HandlerOutcome;

  /**
   * @param ms the delay in milliseconds. Fractions are rounded up, and a negative delay counts as 0. Throws `invalid_argument` if it is not
   * a finite number.
   */
  constructor(ms: number) {
    if (!Number.isFinite(ms) || ms > LIMITS.durationMs) {
      throw new InvalidArgumentError('ms', `of SnoozeJob must be a finite number up to ${LIMITS.durationMs}, not ${inspect(ms)}`);
    }
    const inMs = Math.max(0, Math.ceil(ms));
    super(`again in ${inMs} ms`);
    this[HANDLER_OUTCOME] = { verb: 'snooze', inMs };
  }
}

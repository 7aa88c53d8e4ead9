import { inspect } from 'node:util';
import { InvalidArgumentError, LIMITS } from '@orchd/storage/core';
import { checkOptionNames } from '@orchd/storage/internal';
import { retryAfterMs, type ResponseWithHeaders } from '../backoff/retry-after.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import { recognizeAcrossCopies } from './across-copies.js';
import { fatal } from './context-errors.js';
import { HANDLER_OUTCOME, type HandlerOutcome, type RateLimitScope } from './handler-outcome.js';

/** Throw this from a handler if another attempt would not help. The job becomes dead immediately, with the error code `discarded`. */
export class DiscardJob extends Error {
  static {
    recognizeAcrossCopies(this, 'DiscardJob');
  }

  override readonly name = 'DiscardJob';
  readonly [HANDLER_OUTCOME]: HandlerOutcome = { verb: 'discard', isDeliberate: true };

  /** @param reason becomes the message of the job's error */
  constructor(reason: string, options?: { cause?: unknown }) {
    super(reason, options);
  }

  /** @internal For orchd's own discards, which must not count as deliberate. */
  static fault(reason: string): Error {
    return fatal(new DiscardJob(reason));
  }
}

/**
 * Throw this from a handler to run the job again later without using an attempt.
 *
 * A job that keeps snoozing for less than 10 ms is slowed to ten runs per second after 25 releases, and a warning is logged.
 */
export class SnoozeJob extends Error {
  static {
    recognizeAcrossCopies(this, 'SnoozeJob');
  }

  override readonly name = 'SnoozeJob';
  readonly [HANDLER_OUTCOME]: HandlerOutcome;

  /**
   * @param ms the delay in milliseconds. Fractions are rounded up, and a negative delay counts as 0. Throws `invalid_argument` if it is not
   * a finite number, or is a timestamp.
   */
  constructor(ms: number) {
    const inMs = delayOf('SnoozeJob', 'ms', ms);
    super(`again in ${inMs} ms`);
    this[HANDLER_OUTCOME] = { verb: 'snooze', inMs };
  }
}

/**
 * Throw this from a handler when an external service reports that its rate limit is exceeded. The job's whole queue, or only its
 * group, is paused in every process for the given time, and the job then runs again without using an attempt.
 *
 * The delay of a response comes from `Retry-After-Ms` or `Retry-After`. If a header is repeated, the longest delay applies. Without those
 * headers, the pause lasts until every exhausted quota is reset, according to `RateLimit`, `RateLimit-Reset`, `X-RateLimit-Reset`,
 * `X-Rate-Limit-Reset` and the quotas of OpenAI and Anthropic. A list of resets is paired with the `Remaining` header by position. If no
 * header shows which quota is exhausted, the shortest reset applies. A reset can be a number of seconds, a duration such as `6m0s`, a Unix
 * timestamp or a date.
 *
 * A delay from a header is between one second and one day. Without a valid header, the delay is the option `defaultMs`, or 10 seconds.
 *
 * The pause survives restarts and never shortens an existing one. Another process may still start jobs that it has already claimed.
 *
 * From its fifth refusal in a row, a job waits longer than the pause, so that an account without quota cannot block the others. The extra
 * wait starts at the length of the pause and doubles up to one hour. All processes share the count of refusals. Another outcome, or a newly
 * saved step or cursor, resets the count.
 */
export class RateLimited extends Error {
  static {
    recognizeAcrossCopies(this, 'RateLimited');
  }

  override readonly name = 'RateLimited';
  readonly [HANDLER_OUTCOME]: HandlerOutcome;

  /**
   * @param msOrResponse the delay in milliseconds, or an HTTP response with a `Retry-After` or `X-RateLimit-Reset` header. Throws
   * `invalid_argument` for any other value, including a timestamp.
   * @param options.defaultMs the delay if the response specifies none. Defaults to 10,000.
   * @param options.scope `'group'` holds only the job's group, for a quota per customer. If the job has no group, or the storage cannot
   * hold one, only the job waits. Defaults to `'queue'`.
   */
  constructor(msOrResponse: number | ResponseWithHeaders, options: { readonly defaultMs?: number; readonly scope?: RateLimitScope } = {}) {
    checkOptionNames('RateLimited', options, ['defaultMs', 'scope']);
    const { defaultMs = 10_000, scope = 'queue' } = options;
    if (scope !== 'queue' && scope !== 'group') throw new InvalidArgumentError('scope', "of RateLimited must be 'queue' or 'group'");
    const fallbackMs = delayOf('RateLimited', 'defaultMs', defaultMs);
    const inMs = hasHeaders(msOrResponse) ? (retryAfterMs(msOrResponse) ?? fallbackMs) : delayOf('RateLimited', 'ms', msOrResponse);
    super(`rate limited for ${inMs} ms`);
    this[HANDLER_OUTCOME] = { verb: 'rateLimit', inMs, scope };
  }
}

function hasHeaders(value: unknown): value is ResponseWithHeaders {
  const headers = (value as Partial<ResponseWithHeaders> | null | undefined)?.headers;
  return typeof headers === 'object' && headers !== null;
}

function delayOf(subject: string, field: string, ms: number): number {
  rejectTimestamp(field, ms, `Subtract the current time before you pass it to ${subject}`);
  if (Number.isFinite(ms) && ms <= LIMITS.durationMs) return Math.max(0, Math.ceil(ms));
  // The members of an object are not shown, because an HTTP client's error may contain credentials.
  throw new InvalidArgumentError(
    field,
    `of ${subject} must be a finite number up to ${LIMITS.durationMs}, not ${inspect(ms, { depth: -1 })}`,
  );
}

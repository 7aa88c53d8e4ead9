import { LIMITS } from '@orchd/storage/core';
import { checkOptions, is, type OptionChecks } from '@orchd/storage/internal';
import type { RemoteHandler } from './handler/handler-metadata.js';
import type { JobDefaults } from './job/job-request.js';
import type { Log } from './logging/log.js';
import type { EnqueueMiddleware, MiddlewareList } from './middleware/middleware.js';
import { isDuration } from './mistakes/durations.js';

/** The options of `QueueModule`. The defaults for jobs apply if neither the request nor the handler sets a value. */
export interface QueueOptions {
  /** How many attempts may fail before a job is dead. Defaults to 12, which outlasts a 30-minute outage with the default delays. */
  readonly maxAttempts?: number;
  /** How often a job may be requeued because its worker hung or died. Defaults to 10. */
  readonly maxRequeues?: number;
  /** The delay before the second attempt, in milliseconds. It doubles for each further attempt. Defaults to 1,000. */
  readonly retryBaseMs?: number;
  /** The delay between attempts stops growing at this many milliseconds. Defaults to one hour. */
  readonly retryCapMs?: number;
  /**
   * Handlers that run in other processes. Their jobs can be enqueued here, and get the queue, attempts and backoff that the handler
   * declares. `@JobHandler` classes are not instantiated.
   */
  readonly remoteHandlers?: readonly RemoteHandler[];
  /**
   * Job types that remote workers run, such as workers in other languages. A type may end in `*`, as in `ml.*`. Their jobs can be enqueued
   * and scheduled in any queue without a handler.
   */
  readonly remoteTypes?: readonly string[];
  /**
   * Makes a process without workers reject a job type that is neither among its handlers nor in `remoteHandlers`. A process with workers
   * always does. Defaults to false.
   */
  readonly strict?: boolean;
  /** Wraps every call that enqueues jobs in this process, including those for children and schedules. The first entry is the outermost. */
  readonly enqueueMiddleware?: MiddlewareList<EnqueueMiddleware>;
  /** Receives warnings, for example about options that have no effect. Defaults to Nest's logger, or to stderr without Nest. */
  readonly log?: Log;
}

export const QUEUE_OPTIONS: OptionChecks<QueueOptions> = {
  maxAttempts: is.integer(1, LIMITS.attempts),
  maxRequeues: is.integer(0, LIMITS.attempts),
  retryBaseMs: isDuration(),
  retryCapMs: isDuration(),
  remoteHandlers: is.anything,
  remoteTypes: is.anything,
  strict: is.boolean,
  enqueueMiddleware: is.anything,
  log: is.anything,
};
const DEFAULTS = { maxAttempts: 12, maxRequeues: 10, retryBaseMs: 1000, retryCapMs: 3_600_000 };

/** Throws `invalid_argument` for an invalid or unknown option. */
export function jobDefaults(options: QueueOptions): JobDefaults {
  const { maxAttempts, maxRequeues, retryBaseMs, retryCapMs } = checkOptions('QueueModule', options, QUEUE_OPTIONS, DEFAULTS);
  return { queue: 'default', maxAttempts, maxRequeues, backoff: { baseMs: retryBaseMs, capMs: retryCapMs } };
}

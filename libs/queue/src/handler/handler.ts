import type { AnyTransaction, GroupRate, Transaction } from '@orchd/storage/core';
import type { BackoffOptions } from '../backoff/retry-delay.js';
import type { Job } from '../job/job.js';
import type { Schema } from '../job/schema.js';
import type { JobSchedules } from '../recurrence/job-schedule.js';
import type { StepOptions } from './step-options.js';

/** Runs the jobs of one type. */
export interface Handler<P = unknown, R = unknown> {
  /**
   * Runs one job. The returned JSON value, if any, becomes the job's result. Throwing fails the attempt. Declare `ctx` as a `WorkflowContext`
   * to use all of its methods.
   */
  handle(job: Job<P>, ctx: JobContext): R | PromiseLike<R>;
}

export const RUN_IN = ['inline', 'thread', 'process'] as const;
/** Where a handler runs: in the main event loop, in a worker thread or in a child process. */
export type RunIn = (typeof RUN_IN)[number];

/** Memory limits of a thread or child process, in megabytes. `Buffer`s do not count toward them. Node's defaults apply if omitted. */
export interface HandlerResourceLimits {
  /** The size of the main V8 heap. */
  readonly maxOldGenerationSizeMb?: number;
  /** The size of the V8 heap for recently created objects. */
  readonly maxYoungGenerationSizeMb?: number;
  /** The size of the stack. It applies only to threads, because the operating system limits the stack of a process. */
  readonly stackSizeMb?: number;
}

/** When a batch handler is called. */
export interface BatchOptions {
  /** The most jobs in one call, from 1 to 10,000. Each job occupies a worker, so the queue needs at least this many workers. */
  readonly size: number;
  /** How long the first job of a batch waits for others, in milliseconds. The wait counts toward `timeoutMs`. */
  readonly waitMs: number;
}

/** The options of a handler. All durations are in milliseconds. */
export interface HandlerOptions {
  /** The queue for jobs of this type that do not specify one. Defaults to `default`. */
  readonly queue?: string;
  /** Where the handler runs. A module file defaults to `thread`. An object or function can only run `inline`. */
  readonly runIn?: RunIn;
  /**
   * Set this for a thread or process handler that mostly computes. All such handlers together run one job per core, because more would only
   * slow each other down. Defaults to false, which runs as many jobs at a time as there are workers.
   */
  readonly cpuBound?: boolean;
  /** The handler must call `ctx.heartbeat()` more often than this, or its job is requeued. Defaults to the pool's option. */
  readonly heartbeatTimeoutMs?: number;
  /** The time limit of one attempt, for jobs that set none. 0 means no limit. Defaults to the pool's option. */
  readonly timeoutMs?: number;
  /**
   * The delay between attempts. `baseMs` and `capMs` apply to jobs that set none, if the enqueueing process knows this handler. `delayMs` and
   * `jitter` apply to every job.
   */
  readonly backoff?: BackoffOptions;
  /**
   * Never repeats a job that has been started: after a failure, a crash or an interruption by a shutdown, the job is dead. A job still
   * continues after `SnoozeJob`, `RateLimited` and waits such as `ctx.sleep`, and an operator can retry it. Defaults to false.
   */
  readonly atMostOnce?: boolean;
  /**
   * Cancels a job without running it if it is claimed more than this long after it was due. Its error then starts with `expired:`. A job
   * whose handler has been called before never expires. Defaults to no limit.
   */
  readonly expireAfterMs?: number;
  /** How many attempts may fail, for jobs that set no limit. It applies only if the enqueueing process knows this handler. */
  readonly maxAttempts?: number;
  /** How often a job may be requeued, for jobs that set no limit. It applies only if the enqueueing process knows this handler. */
  readonly maxRequeues?: number;
  /** The priority, from 0 to 9, for jobs that set none. It applies only if the enqueueing process knows this handler. */
  readonly priority?: number;
  /** The schema of the payload. Set it with `defineJob`, which also infers the types. */
  readonly payload?: Schema;
  /** The schema of the result. Set it with `defineJob`, which also infers the types. */
  readonly result?: Schema;
  /**
   * Returns the key of the group for a job that specifies none. It receives the output of the `payload` schema, and requires `groupLimit`.
   * The enqueueing process must know this handler. Set it with `defineJob`, which also infers the payload's type.
   */
  readonly group?: (payload: never) => string;
  /** The limit, from 1 to 1,000, for jobs whose `group` is a string. The enqueueing process must know this handler. */
  readonly groupLimit?: number;
  /**
   * How often each group can start a job, for jobs whose `group` has no `rate`. A job without a group causes a warning. The enqueueing
   * process must know this handler.
   */
  readonly groupRate?: GroupRate;
  /** Deletes each job of this type in the write that makes it done, whichever process enqueued it. Defaults to false. */
  readonly removeOnDone?: boolean;
  /**
   * Deletes each job of this type in the write that makes it dead. Defaults to false. For a job that dies because its worker hung or was
   * killed, this applies only if the enqueueing process knows this handler.
   */
  readonly removeOnDead?: boolean;
  /**
   * Recurring jobs by name, such as `{ nightly: { cron: '0 3 * * *', timeZone: 'Europe/Berlin' } }`. The next run of each schedule is
   * always in the queue as a delayed job. It is created only once, however many processes run this handler.
   */
  readonly schedules?: JobSchedules;
  /** Memory limits for each thread or process. One that exceeds them is terminated, and the attempt fails with `crashed`. */
  readonly resourceLimits?: HandlerResourceLimits;
  /** Replaces a thread or process after this many jobs, for handlers that leak memory. Defaults to 0, which means never. */
  readonly recycleAfter?: number;
  /** Gives every step of this handler its own attempts. The options of a `ctx.step` call take precedence. */
  readonly steps?: StepOptions;
  /** Passes several jobs at a time to the handler's `handleBatch`. Such a handler can only run `inline`. */
  readonly batch?: BatchOptions;
}

/** The options of the `JobHandler` decorator. */
export interface JobHandlerOptions extends HandlerOptions {
  /**
   * The compiled file that exports `handle`, such as `new URL('./resize.thread.js', import.meta.url)`. That file runs in a thread or a
   * process, instead of the class.
   */
  readonly module?: URL;
}

/**
 * The exports of a handler that runs in a thread or a process. `handle` can be a named export or part of the default export. The module is
 * loaded once per thread or process, so top-level state such as a Nest application context is shared by many jobs.
 */
export interface HandlerModuleExports<P = unknown, R = unknown> extends Handler<P, R> {
  /** Called before an unneeded thread or process exits. It has one second to finish. */
  close?(): unknown;
}

/** The basic part of `HandlerContext`. Middleware receives this type, and it is small enough for a test to build by hand. */
export interface JobContext {
  /**
   * Fires when the handler should stop: the job was cancelled, timed out, hung or lost its lease, or the shutdown grace period has expired.
   * Its `reason` is a {@link DeliveryEnded}.
   */
  readonly signal: AbortSignal;
  /**
   * Fires when a shutdown starts. The handler may continue for the grace period, or stop at a safe point with
   * `ctx.shutdown?.throwIfAborted()`, which releases the job without using an attempt. It is optional only so that tests can build a
   * context without it.
   */
  readonly shutdown?: AbortSignal;
  /** The fencing token of this delivery. It increases with every delivery, so your database can use it to reject stale writes. */
  readonly epoch: number;
  /** The number of this attempt, starting at 1. Deliveries that were requeued or released do not count. */
  readonly attempt: number;
  /**
   * Shows that the handler is alive. This is cheap, and required only with a `heartbeatTimeoutMs`. In a thread it also updates `signal` and
   * `shutdown`, which a loop that never awaits would otherwise not see.
   */
  heartbeat(this: void): void;
  /** Reports progress, clamped to 0-100, and counts as a heartbeat. It is stored at most once a second, with up to 500 characters of the note. */
  progress(this: void, percent: number, note?: string): void;
  /** Appends a line to the job's log and counts as a heartbeat. The last 20 lines are kept, each up to 500 characters. */
  log(this: void, line: string): void;
}

/** The argument of {@link TransactionalContext.complete}. */
export interface Completion<T = Transaction> {
  /** The open transaction that contains the handler's writes. */
  readonly transaction: T;
  /** The job's result. The handler's return value is ignored. */
  readonly result?: unknown;
}

/** The part of `HandlerContext` that adds `complete` to {@link JobContext}. */
export interface TransactionalContext extends JobContext {
  /**
   * Completes the job inside the handler's transaction, so that both are committed or neither is. Call it just before the commit, and
   * return after the commit. If the transaction is not committed, the attempt fails. It is available only to inline handlers, on a storage
   * that supports transactions, such as PostgreSQL.
   *
   * Rejects with `lease_lost` if the job was cancelled or taken from this worker. Roll back in that case.
   */
  complete(this: void, completion: Completion<AnyTransaction>): Promise<void>;
}

/** Why `ctx.signal` fired. */
export type DeliveryEndReason = 'cancelled' | 'timeout' | 'hung' | 'lease_lost' | 'shutdown';

/** The `reason` of `ctx.signal`. */
export class DeliveryEnded extends Error {
  override readonly name = 'DeliveryEnded';

  constructor(readonly reason: DeliveryEndReason) {
    super(`the delivery was aborted: ${reason}`);
  }
}

// Turns the end of a wait into a result, or into the error that explains why there is none.
import { InvalidArgumentError, OrchdError, type EnqueueOutcome, type NewJob } from '@orchd/storage/core';
import { checkNewJob } from '@orchd/storage/internal';
import { recognizeAcrossCopies } from '../handler/across-copies.js';
import { toJob, type Job } from '../job/job.js';
import { lossIn } from '../job/result-text.js';
import { inWords } from '../logging/log.js';
import { expiryOf } from '../worker-pool/expiry.js';
import type { WaitEnd } from './job-waits.js';

/** `QueueService.result` rejects with this error if the job is dead or cancelled. Its code is `already_finished`. */
export class JobFailedError extends OrchdError {
  static {
    recognizeAcrossCopies(this, 'JobFailedError');
  }

  /** @param job has the `state`, and the last `error` if an attempt failed. It has a `failure` if `cancelOnFailure` has cancelled it. */
  constructor(readonly job: Job) {
    const cancelled = job.failure ? `has failed and was cancelled: ${job.failure.message}` : 'was cancelled';
    const what = job.state === 'dead' ? `is dead: ${job.error?.message ?? 'no error was recorded'}` : (expiryOf(job) ?? cancelled);
    super('already_finished', `job ${job.id} ${what}`);
  }
}

/**
 * `QueueService.result` rejects with this error if the job has not finished in time. `enqueueAndWait` also does if the process shuts down or
 * cannot read the job. The job continues. Its code is `not_finished`.
 */
export class ResultTimeoutError extends OrchdError {
  static {
    recognizeAcrossCopies(this, 'ResultTimeoutError');
  }

  /**
   * @param job the job as it was last seen
   * @param cause why the wait stopped, if not because of its timeout alone
   */
  constructor(
    readonly job: Job,
    cause?: unknown,
  ) {
    const lastError = job.error ? `. Its last error was: ${job.error.message}` : '';
    const advice =
      job.state === 'ready' && job.starts === 0
        ? `. Does a process run '${job.type}' jobs in the queue '${job.queue}'? ` +
          'If a handler is waiting for this job, use ctx.children, which frees its worker'
        : '';
    const state = job.awaitedSignal === undefined ? job.state : `waiting for the signal '${job.awaitedSignal}'`;
    const message =
      cause === undefined
        ? `job ${job.id} did not finish in time, and is still ${state}${lastError || advice}`
        : `job ${job.id} is stored and continues, but the wait for it has stopped: ${inWords(cause)}`;
    super('not_finished', message, cause === undefined ? undefined : { cause });
  }
}

/** Returns the result of a job that a wait has resolved with, or throws the reason why there is none. */
export function resultOf(id: string, job: Job | null, signal: AbortSignal | undefined, isDraining: boolean): unknown {
  if (job === null) throw new OrchdError('not_found', `there is no job ${id}. It may have been deleted, or removed when it finished`);
  if (job.state === 'dead' || job.state === 'cancelled') throw new JobFailedError(job);
  if (job.state !== 'done') {
    signal?.throwIfAborted();
    throw isDraining
      ? new OrchdError('draining', `this process is shutting down, and job ${id} is still ${job.state}`)
      : new ResultTimeoutError(job);
  }
  if (job.emptied) throw new OrchdError('not_found', `job ${id} is done, but its result was removed because of removeOnDone`);
  return wholeResult(id, job.result);
}

/** Returns the result of a done job, or throws if part of it was lost. */
export function wholeResult(id: string, result: unknown): unknown {
  const loss = lossIn(result);
  if (loss) throw new OrchdError('already_finished', `job ${id} is done, but its result could not be stored, because ${loss}`);
  return result;
}

/**
 * Like {@link resultOf}, for a call that has stored its job. Its errors carry the job, and none has a code that means that nothing was done.
 *
 * @param sent returns the job as it was sent, for an error about a job that has never been read
 */
export function resultOfRequest(end: WaitEnd, signal: AbortSignal | undefined, isDraining: boolean, sent: () => NewJob): unknown {
  if ('result' in end) {
    const { enqueued, result } = end;
    return withJob(
      () => wholeResult(enqueued.id, result),
      () => ({ ...unreadJob(enqueued, sent()), state: 'done', result }),
    );
  }
  const { enqueued, job, seen, failure } = end;
  const known = (): Job => job ?? (seen ? toJob(seen) : unreadJob(enqueued, sent()));
  if (failure !== undefined || job?.finishedAt === null) {
    signal?.throwIfAborted();
    throw new ResultTimeoutError(known(), isDraining ? new Error('this process is shutting down') : failure);
  }
  return withJob(() => resultOf(enqueued.id, job, signal, false), known);
}

function withJob(read: () => unknown, job: () => Job): unknown {
  try {
    return read();
  } catch (error) {
    throw Object.assign(error as Error, { job: job() });
  }
}

function unreadJob({ id, state, queue, type }: EnqueueOutcome, sent: NewJob): Job {
  const { payload, priority, dedupeKey, maxAttempts, maxRequeues, timeoutMs, backoff, meta, delayMs, runAt } = checkNewJob(sent);
  const createdAt = Date.now();
  const options = { payload, priority, dedupeKey, maxAttempts, maxRequeues, timeoutMs, backoff, meta };
  const counters = { epoch: 0, starts: 0, attempts: 0, requeues: 0, releases: 0 };
  const reports = { cancelRequested: false, progress: null, log: [], result: null, error: null };
  const times = { createdAt, runAt: runAt ?? createdAt + delayMs, startedAt: null, finishedAt: null };
  return toJob({ id, state, queue, type, ...options, ...counters, ...reports, ...times });
}

/** A caller that specifies a type relies on its payload and result, so a job of another type is an error. */
export function checkedType<J extends Job>(job: J | null, type: string | undefined): J | null {
  if (job && (type ?? job.type) !== job.type) throw new InvalidArgumentError('type', `is '${type}', but job ${job.id} is a '${job.type}'`);
  return job;
}

// Finds a job's manual retries. Only the latest one of a job with saved values is recorded (R40), but every retry resets the counters.
import type { JobRecord, RecordedError } from '@orchd/storage/core';
import type { StepNote } from '../workflow/saved/step-note.js';
import { isExpiredMessage, mentionsCancellation } from '../workflow/saved/stored-messages.js';
import type { TimelineEntry } from './timeline-types.js';

/** A delivery of which a trace is left. */
export type Claim = Pick<StepNote, 'claimedAt' | 'queuedMs' | 'attempt'>;

export interface Runs {
  readonly job: JobRecord;
  /** Both lists are ordered by time. */
  readonly claims: readonly Claim[];
  readonly errors: readonly RecordedError[];
}

/** A lost worker records an error without using an attempt. */
export function isRequeue({ code }: RecordedError): boolean {
  return code === 'hung' || code === 'lease_expired';
}

/**
 * Returns a row for each retry whose time is known, and a row for each period from a job's last error until its retry.
 *
 * @param recordedAt the time of the latest retry, if the storage has recorded it
 */
export function retryEntries(
  { job, claims, errors }: Runs,
  recordedAt: number | undefined,
): Record<'retries' | 'finishedPeriods', TimelineEntry[]> {
  const failures = errors.filter((error) => !isRequeue(error));
  const lastUncounted = job.attempts + job.requeues === 0 ? errors.at(-1) : failures.at(-job.attempts - 1);
  const finishedPeriods = errors.flatMap((error, i): TimelineEntry[] => {
    const follows = (at = -Infinity): boolean => at > error.at && at <= (errors[i + 1]?.at ?? Infinity);
    const next = claims.find(({ claimedAt }) => follows(claimedAt));
    const run = claims.findLast(({ claimedAt }) => claimedAt <= error.at && claimedAt > (errors[i - 1]?.at ?? -Infinity));
    const period = (finishedAt: number | null): TimelineEntry[] => {
      const was = isDeath(job, error, run) ? 'dead' : 'dead_or_cancelled';
      return [{ kind: 'delayed', status: 'done', reason: 'retry', was, startedAt: error.at, finishedAt }];
    };
    if (follows(recordedAt)) {
      if (!next || next.claimedAt >= recordedAt!) return period(recordedAt!);
      // A job that ran again before its latest retry had overcome this error, unless an earlier retry had reset its attempts.
      return next.attempt === 1 && !isRequeue(error) && !job.cleanUp ? period(next.claimedAt - next.queuedMs) : [];
    }
    // The failure that starts a clean-up is not counted, which looks like a reset.
    if (job.cleanUp || error.at === job.finishedAt) return [];
    if (error === lastUncounted && job.starts === 0) return period(follows(job.runAt) ? job.runAt : null);
    if (error.at >= (job.startedAt ?? 0) || (error !== lastUncounted && (next?.attempt !== 1 || isRequeue(error)))) return [];
    const isFirstRun = next?.attempt === 1 && (next.claimedAt !== job.startedAt || job.starts === 1);
    return period(isFirstRun ? next.claimedAt - next.queuedMs : null);
  });
  const times = new Set([...finishedPeriods.flatMap(({ finishedAt }) => finishedAt ?? []), ...(recordedAt ? [recordedAt] : [])]);
  return {
    retries: Array.from(times, (at) => ({ kind: 'enqueued', status: 'done', reason: 'retry', startedAt: at, finishedAt: at })),
    finishedPeriods,
  };
}

/** The state before a retry is not stored. After an error that left attempts, the job may have been cancelled in its backoff. */
function isDeath({ maxAttempts }: JobRecord, error: RecordedError, run: Claim | undefined): boolean {
  if (isRequeue(error) || isExpiredMessage(error.message) || mentionsCancellation(error.message)) return false;
  return error.code === 'discarded' || maxAttempts === 1 || run?.attempt === maxAttempts;
}

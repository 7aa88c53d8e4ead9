// Older code leaves newer jobs. A job saves the oldest version of its handler that may run it, and a process with an older one releases it.
import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { jobLabel } from '../logging/log.js';
import { RESERVED } from '../workflow/saved/reserved.js';
import { firstSaved } from '../workflow/saved/saved-values.js';
import type { Delivery, NewerJob } from './delivery.js';
import { FIRST_VERSION } from './step-pages.js';
import { POLICY } from './policy.js';
import type { PoolSettings } from './pool-options.js';

/** Whether an earlier delivery may have saved a version. A retry resets `starts`, but keeps the job's error and its log. */
export function mayHaveVersion({ capabilities }: StorageAdapter, { starts, error, log }: JobRecord): boolean {
  return (starts > 1 || error !== null || log.length > 0) && capabilities.steps === true;
}

/** Resolves with the version that a job needs, for a worker that reads no steps. */
export async function readVersion(storage: StorageAdapter, { id }: JobRecord): Promise<number> {
  return Number((await firstSaved(storage, id, { of: 'steps', prefix: RESERVED.version }))?.text ?? FIRST_VERSION);
}

/** Returns the error with which to leave a delivery whose job is too new. The job is then released, whatever its handler does next. */
export function refuseIfNewer(delivery: Delivery): Error | undefined {
  const needed = delivery.pages?.version ?? FIRST_VERSION;
  const own = delivery.workflow.version ?? FIRST_VERSION;
  return needed > own ? delivery.markUnrunnable({ needed, own }) : undefined;
}

export function assertVersion(delivery: Delivery): void {
  const refusal = refuseIfNewer(delivery);
  if (refusal) throw refusal;
}

/** Reports a job that is too new. Returns the delay with which to release it, and the lines to add to its log. */
export function postponeNewer(
  { deliveryEvents, random }: PoolSettings,
  job: JobRecord,
  { needed, own }: NewerJob,
): { inMs: number; log: string[] } {
  const problem = `needs version ${needed} of its handler`;
  const message = `${jobLabel(job)} is released without using an attempt: it ${problem}, but this worker has version ${own}`;
  deliveryEvents.emit({ kind: 'warning', job, topic: 'newer job', message });
  deliveryEvents.emit({ kind: 'tooNew', job, needed });

  const delaysMs = POLICY.newerJobDelaysMs;
  const prefix = `the job ${problem}, but start `;
  const earlier = earlierRefusals(job, prefix);
  const inMs = Math.ceil((delaysMs[earlier] ?? delaysMs.at(-1)!) * (1 + random() / 2));
  // Further lines would push the handler's own lines out of the log.
  return { inMs, log: earlier < delaysMs.length ? [`${prefix}${job.starts} found version ${own}`] : [] };
}

/** Counts the lines at the end of the job's log that belong to consecutive starts. A start without a line has run the job. */
function earlierRefusals({ log, starts }: JobRecord, prefix: string): number {
  const refused = log.map((line) => (line.startsWith(prefix) ? parseInt(line.slice(prefix.length), 10) : undefined)).reverse();
  const last = refused[0];
  if (last === undefined) return 0;
  const count = [...refused, undefined].findIndex((start, i) => start !== last - i);
  const hasStoppedLogging = count >= POLICY.newerJobDelaysMs.length && last < starts;
  return last === starts - 1 || hasStoppedLogging ? count : 0;
}

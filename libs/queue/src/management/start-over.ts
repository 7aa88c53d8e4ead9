// "Start over" enqueues a copy of a dead or cancelled job. Unlike a retry, the copy has no saved steps, children or signals.
import { hasCode, OrchdError } from '@orchd/storage/core';
import type { EnqueueOutcome, JobGroup, JobRecord, NewJob, StorageAdapter } from '@orchd/storage/core';
import { fingerprintOf, payloadText } from '../job/job-request.js';
import { ownMeta } from '../job/job.js';
import { awaitedMark } from '../saved/reserved.js';
import { assertCopyable } from '../saved/copyable.js';
import { copyKey, markTree } from '../saved/no-retry.js';

/** Validates a job's new payload, passes it through the enqueue middleware, and calls `write` with the result and any new group. */
type Prepare = (job: JobRecord, write: (payload: unknown, group?: JobGroup) => Promise<JobRecord>) => Promise<unknown>;

/** @param payload the new payload as the caller wrote it, or undefined to keep the stored one */
export async function startOver(storage: StorageAdapter, id: string, payload: unknown, prepare: Prepare): Promise<EnqueueOutcome> {
  const job = await storage.get(id);
  if (job === null) throw new OrchdError('not_found', `there is no job ${id}`);
  await assertCopyable(storage, job);
  // The stored payload has already passed through the middleware, which would otherwise encrypt it a second time.
  if (payload === undefined) return enqueueCopy(storage, job, job.payload, fingerprintOf({}));
  let outcome: EnqueueOutcome | undefined;
  await prepare(job, async (final, group = job.group) => {
    outcome = await enqueueCopy(storage, { ...job, group }, payloadText(final), fingerprintOf({ payload }));
    return job;
  });
  return outcome!;
}

async function enqueueCopy(storage: StorageAdapter, job: JobRecord, payload: string, fingerprint: string): Promise<EnqueueOutcome> {
  // `enqueueAndWait` keeps the removal options in the metadata, as a list of states.
  const removedWhen = awaitedMark.of(job)?.removedWhen ?? [];
  const copy: NewJob = {
    queue: job.queue,
    type: job.type,
    payload,
    priority: job.priority,
    maxAttempts: job.maxAttempts,
    maxRequeues: job.maxRequeues,
    timeoutMs: job.timeoutMs,
    backoff: job.backoff,
    meta: ownMeta(job),
    group: job.group,
    removeOnDone: job.removeOnDone ?? removedWhen.includes('done'),
    removeOnDead: job.removeOnDead ?? removedWhen.includes('dead'),
    dedupeKey: copyKey(job),
    fingerprint,
  };
  const [outcome] = await storage.enqueue([copy]).catch((error: unknown) => {
    if (!hasCode(error, 'conflict')) throw error;
    const message = `job ${job.id} has already been started over with another payload. That copy has the dedupe key ${copy.dedupeKey}`;
    throw new OrchdError('conflict', message, { cause: error });
  });
  await markTree(storage, job, { reason: 'started_over', copy: outcome!.id }).catch((cause: unknown) => {
    // The storage's own error may promise that nothing was done.
    throw new OrchdError('outcome_unknown', `the copy ${outcome!.id} exists, but job ${job.id} may not link to it; repeat the call`, {
      cause,
    });
  });
  return outcome!;
}

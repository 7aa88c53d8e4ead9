// "Start over" enqueues a copy of a finished job. Unlike a retry, the copy has no saved steps, children or signals.
import { hasCode, LIMITS, OrchdError } from '@orchd/storage/core';
import type { EnqueueOutcome, JobGroup, JobMeta, JobRecord, NewJob, StorageAdapter } from '@orchd/storage/core';
import { SCHEDULED_AT_ENTRY, scheduledAt } from '@orchd/storage/internal';
import { fingerprintOf } from '../job/job-request.js';
import { ownMeta } from '../job/job.js';
import { assertDecrypted } from '../job/unreadable.js';
import { awaitedMark } from '../workflow/saved/reserved.js';
import { assertCopyable } from '../workflow/saved/copyable.js';
import { copyKey, findCopy, markTree } from '../workflow/saved/no-retry.js';

/** The options of `QueueService.startOver`. */
export interface StartOverOptions {
  /** Replaces the payload, and is checked as in `update`. */
  readonly payload?: unknown;
  /** Also accepts a job that is done, and so repeats its work. This applies even to a handler with `atMostOnce`. Default: false. */
  readonly done?: boolean | undefined;
}

/** Validates a job's new payload, passes it through the enqueue middleware, and calls `write` with its JSON and any new group. */
type Prepare = (job: JobRecord, write: (text: string, group?: JobGroup) => Promise<JobRecord>) => Promise<unknown>;

/** Requires every option of a job, so that a new option does not compile until the copy either inherits it or leaves it undefined. */
type JobCopy = { readonly [Option in keyof Required<NewJob>]: NewJob[Option] };

export async function startOver(
  storage: StorageAdapter,
  id: string,
  { payload, done }: StartOverOptions,
  prepare: Prepare,
): Promise<EnqueueOutcome> {
  const job = await storage.get(id);
  if (job === null) throw new OrchdError('not_found', `there is no job ${id}`);
  if (payload === undefined) assertDecrypted(`job ${id}`, job.payload);
  await assertCopyable(storage, job, done);
  // The stored payload has already passed through the middleware, which would otherwise encrypt it a second time.
  if (payload === undefined) return enqueueCopy(storage, job, job.payload, fingerprintOf({}));
  let outcome: EnqueueOutcome | undefined;
  await prepare(job, async (text, group = job.group) => {
    outcome = await enqueueCopy(storage, { ...job, group }, text, fingerprintOf({ payload }));
    return job;
  });
  return outcome!;
}

async function enqueueCopy(storage: StorageAdapter, job: JobRecord, payload: string, fingerprint: string): Promise<EnqueueOutcome> {
  // `enqueueAndWait` keeps the removal options in the metadata, as a list of states.
  const removedWhen = awaitedMark.of(job)?.removedWhen ?? [];
  const copy: JobCopy = {
    queue: job.queue,
    type: job.type,
    payload,
    priority: job.priority,
    maxAttempts: job.maxAttempts,
    maxRequeues: job.maxRequeues,
    timeoutMs: job.timeoutMs,
    backoff: job.backoff,
    meta: metaOfCopy(storage, job),
    group: job.group,
    removeOnDone: job.removeOnDone ?? removedWhen.includes('done'),
    removeOnDead: job.removeOnDead ?? removedWhen.includes('dead'),
    dedupeKey: copyKey(job),
    fingerprint,
    // The copy is a new job that is due at once.
    id: undefined,
    delayMs: undefined,
    runAt: undefined,
    // A unique key could resolve to another job, or replace it.
    unique: undefined,
    // The copy has no parent, and no children to wait for.
    parent: undefined,
    forChildren: undefined,
  };
  const [outcome] = await storage.enqueue([copy]).catch(async (error: unknown) => {
    if (!hasCode(error, 'conflict')) throw error;
    const existing = await findCopy(storage, job);
    const message = `job ${job.id} has already been started over with another payload${existing ? `. Its copy is job ${existing}` : ''}`;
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

function metaOfCopy({ capabilities }: StorageAdapter, job: JobRecord): JobMeta | undefined {
  const meta = ownMeta(job);
  const at = scheduledAt(job);
  const hasRoom = capabilities.meta && Object.keys(meta ?? {}).length < LIMITS.metaEntries;
  return at !== null && hasRoom ? { ...meta, [SCHEDULED_AT_ENTRY]: new Date(at).toISOString() } : meta;
}

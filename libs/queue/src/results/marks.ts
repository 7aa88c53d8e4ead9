// A job of `enqueueAndWait` carries a mark in its metadata, so its worker knows of the wait without an announcement (ADR 0059).
//
// On a shared storage without shared records, the mark has no token. The worker then keeps the job, and the waiter deletes it after reading
// it. Version 0.4.0 stored all of its marks in that form.
import { hasCode, LIMITS } from '@orchd/storage/core';
import type { JobRecord, NewJob, StorageAdapter, StorageCapabilities, AnyTransaction } from '@orchd/storage/core';
import { checkObject } from '@orchd/storage/internal';
import { AWAITED_ENTRY, awaitedMark, RESERVED } from '../workflow/saved/reserved.js';
import { firstSaved } from '../workflow/saved/saved-values.js';

/** The key of a request's {@link Mark}. A symbol is copied when middleware spreads the request, and is not part of its fingerprint. */
export const AWAITED = Symbol('awaited');

export interface Mark {
  /** Identifies the call. It starts with the tag of its process. */
  readonly token: string;
  /** How long the outcome must be kept for the call. */
  readonly keepMs: number;
  /** Set once the token is part of a job that is sent to the storage. */
  isApplied?: boolean;
}

/** Returns the fields that mark a new job. A job whose metadata is full stays unmarked, and its wait is announced instead. */
export function markedFields(job: NewJob, mark: Mark, capabilities: StorageCapabilities): Partial<NewJob> {
  const { meta = {}, removeOnDone, removeOnDead, unique } = job;
  if (!capabilities.retention || !capabilities.meta || !capabilities.steps) return {};
  checkObject('meta', meta);
  if (Object.values(meta).filter((value) => value !== undefined).length >= LIMITS.metaEntries) return {};
  // Without shared records, only the job itself can keep its outcome for another process.
  mark.isApplied = !capabilities.shared || capabilities.records === true;
  // The mark takes `removeOnDone`, which the worker then applies. A later request can replace the metadata of a job with a unique key, and a
  // job can die without a worker, so a mark with a token leaves those options where the storage sees them.
  const movesDone = removeOnDone === true && !(mark.isApplied && unique);
  const movesDead = removeOnDead === true && !mark.isApplied;
  const removedWhen = [...(movesDone ? ['done'] : []), ...(movesDead ? ['dead'] : [])];
  return {
    meta: { ...meta, [AWAITED_ENTRY]: awaitedMark.text({ removedWhen, waiter: mark.isApplied ? mark : undefined }) },
    ...(movesDone && { removeOnDone: false }),
    ...(movesDead && { removeOnDead: false }),
  };
}

/** Returns undefined unless the job has a mark with a token. */
export function markOf(job: JobRecord): Mark | undefined {
  return awaitedMark.of(job)?.waiter;
}

/** Whether the job's waiter expects to read the finished job, and to delete it. */
export function isRemovedByWaiter(job: JobRecord): boolean {
  const mark = awaitedMark.of(job);
  return mark !== undefined && !mark.waiter;
}

/** Asks the waiter to remove the job. Call it before the settle, which also reports a lost lease unless it is a repeat. */
export async function leaveRemovalToWaiter(storage: StorageAdapter, job: JobRecord, transaction?: AnyTransaction): Promise<void> {
  try {
    await storage.save(job, RESERVED.remove, '', { transaction });
  } catch (error) {
    if (!hasCode(error, 'lease_lost')) throw error;
  }
}

/** Deletes a finished job that its worker has left to the waiter. A job with a key stays, because it can have other waiters. */
export async function removeForWorker(storage: StorageAdapter, job: JobRecord): Promise<void> {
  const { id, state } = job;
  const mark = awaitedMark.of(job);
  if (mark === undefined || mark.waiter || (state !== 'done' && state !== 'dead') || job.dedupeKey !== null || job.unique !== undefined)
    return;
  if (
    !mark.removedWhen.includes(state) &&
    (await firstSaved(storage, id, { of: 'steps', prefix: RESERVED.remove, brief: true }))?.name !== RESERVED.remove
  )
    return;
  await storage.deleteJob(id, { states: [state] });
}

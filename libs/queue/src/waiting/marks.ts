// A job of `enqueueAndWait` carries a mark in its metadata, so its worker knows of the wait without an announcement (ADR 0059).
//
// A mark is `STATES TOKEN SECONDS`. Version 0.4.0 writes and reads only STATES, the states in which the job is to be removed. Its workers keep
// a marked job, and its waiters delete the job after reading it. A mark without a token is still handled in that way.
import { hasCode, LIMITS } from '@orchd/storage/core';
import type { JobRecord, NewJob, StorageAdapter, StorageCapabilities, AnyTransaction } from '@orchd/storage/core';
import { checkObject } from '@orchd/storage/internal';
import { AWAITED_ENTRY } from '../job/job.js';
import { firstSaved } from '../saved/saved-values.js';

/** The key of a request's {@link Mark}. A symbol is copied when middleware spreads the request, and is not part of its fingerprint. */
export const AWAITED = Symbol('awaited');
/** The name of the value that a worker saves on a job that it leaves to its waiter, although the handler would have removed it. */
const REMOVAL_REQUEST = 'orchd:remove';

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
  // The mark takes `removeOnDone`, so that a worker of version 0.4.0 keeps the result. A later request can replace the metadata of a job with
  // a unique key, and a job can die without a worker, so the other options stay where the storage sees them.
  const movesDone = removeOnDone === true && !(mark.isApplied && unique);
  const movesDead = removeOnDead === true && !mark.isApplied;
  const states = movesDone && movesDead ? 'done,dead' : movesDone ? 'done' : movesDead ? 'dead' : '';
  return {
    meta: { ...meta, [AWAITED_ENTRY]: mark.isApplied ? `${states} ${mark.token} ${Math.ceil(mark.keepMs / 1000)}` : states },
    ...(movesDone && { removeOnDone: false }),
    ...(movesDead && { removeOnDead: false }),
  };
}

/** Returns undefined unless the job has a mark with a token. */
export function markOf({ meta }: JobRecord): Mark | undefined {
  const text = meta?.[AWAITED_ENTRY];
  if (text === undefined) return undefined;
  const [, token, seconds] = text.split(' ');
  return token === undefined ? undefined : { token, keepMs: Number(seconds) * 1000 || 0 };
}

/** Whether the job's waiter expects to read the finished job, and to delete it. */
export function isRemovedByWaiter({ meta }: JobRecord): boolean {
  return meta?.[AWAITED_ENTRY]?.includes(' ') === false;
}

/** Asks the waiter to remove the job. Call it before the settle, which also reports a lost lease unless it is a repeat. */
export async function leaveRemovalToWaiter(storage: StorageAdapter, job: JobRecord, transaction?: AnyTransaction): Promise<void> {
  try {
    await storage.save(job, REMOVAL_REQUEST, '', { transaction });
  } catch (error) {
    if (!hasCode(error, 'lease_lost')) throw error;
  }
}

/** Deletes a finished job that its worker has left to the waiter. A job with a key stays, because it can have other waiters. */
export async function removeForWorker(storage: StorageAdapter, job: JobRecord): Promise<void> {
  const { id, state, meta } = job;
  const mark = meta?.[AWAITED_ENTRY];
  if (mark === undefined || (state !== 'done' && state !== 'dead') || job.dedupeKey !== null || job.unique !== undefined) return;
  if (!mark.includes(state) && (await firstSaved(storage, id, { of: 'steps', prefix: REMOVAL_REQUEST }))?.name !== REMOVAL_REQUEST) return;
  await storage.deleteJob(id, { states: [state] });
}

// A job of `enqueueAndWait` is removed by its waiter instead of its worker, so that its outcome can be read first (ADR 0057).
import { hasCode, InvalidArgumentError, LIMITS } from '@orchd/storage';
import type { JobRecord, NewJob, StorageAdapter, StorageCapabilities, Transaction } from '@orchd/storage';
import { checkObject } from '@orchd/storage/internal';
import { AWAITED_ENTRY } from './job.js';
import { RemovedJobs } from './removed-jobs.js';
import { firstSaved } from './saved-values.js';

/** Marks the request of `enqueueAndWait`. A symbol is copied when middleware spreads the request, and is not part of its fingerprint. */
export const AWAITED = Symbol('awaited');
/** The name of the value that a worker saves on an awaited job that its handler would have removed. */
const REMOVAL_REQUEST = 'orchd:remove';

/** Returns the fields that move a new job's removal options into its metadata, as a list of states. */
export function awaitedFields({ meta = {}, removeOnDone, removeOnDead }: NewJob, capabilities: StorageCapabilities): Partial<NewJob> {
  if (!capabilities.retention || !capabilities.meta || !capabilities.steps) return {};
  checkObject('meta', meta);
  if (Object.values(meta).filter((value) => value !== undefined).length >= LIMITS.metaEntries)
    throw new InvalidArgumentError('meta', `must not have more than ${LIMITS.metaEntries - 1} entries, because enqueueAndWait adds one`);
  const states = [...(removeOnDone === true ? ['done'] : []), ...(removeOnDead === true ? ['dead'] : [])];
  return {
    meta: { ...meta, [AWAITED_ENTRY]: states.join() },
    ...(removeOnDone === true && { removeOnDone: false }),
    ...(removeOnDead === true && { removeOnDead: false }),
  };
}

export function isAwaited({ meta }: JobRecord): boolean {
  return meta?.[AWAITED_ENTRY] !== undefined;
}

/** Asks the waiter to remove the job. Call it before the settle, which also reports a lost lease unless it is a repeat. */
export async function leaveRemovalToWaiter(storage: StorageAdapter, job: JobRecord, transaction?: Transaction): Promise<void> {
  try {
    await storage.save(job, REMOVAL_REQUEST, '', { transaction });
  } catch (error) {
    if (!hasCode(error, 'lease_lost')) throw error;
  }
}

/** Deletes a finished job if its options or its handler ask for that. A job with a key stays, because it can have other waiters. */
export async function removeAwaited(storage: StorageAdapter, job: JobRecord): Promise<void> {
  const { id, state, attempts, error, result } = job;
  if (!isAwaited(job) || (state !== 'done' && state !== 'dead') || job.dedupeKey !== null || job.unique !== undefined) return;
  const isRequested = job.meta![AWAITED_ENTRY]!.includes(state);
  if (!isRequested && (await firstSaved(storage, id, { of: 'steps', prefix: REMOVAL_REQUEST }))?.name !== REMOVAL_REQUEST) return;
  RemovedJobs.of(storage).add(job, { state, attempts, error, result });
  await storage.deleteJob(id, { states: [state] });
}

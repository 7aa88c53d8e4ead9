import { hasCode, OrchdError, requireCapability, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import type { JobEvents } from '../handler/job-events.js';
import { cleanUpPrefixes } from '../saved/clean-up-children.js';
import { savedNames } from '../saved/saved-values.js';
import type { JobWaits } from '../waiting/job-waits.js';

/** `ctx.children` checks for a cancellation before each batch, so this wait only has to outlast a batch that is already being stored. */
const STOP_TIMEOUT_MS = 3000;

/** Cancels one job. If the job is running, its worker emits the event once the handler has stopped. */
export async function cancelJob(storage: StorageAdapter, events: JobEvents, id: string, options?: { force?: boolean }): Promise<JobRecord> {
  const job = await storage.cancel(id, options);
  if (job.state === 'cancelled') events.emit(['cancelled'], null, job);
  return job;
}

/** Cancels a job and its open descendants. Parents are cancelled first, because cancelling its last child would start a parent. */
export async function cancelTree(
  storage: StorageAdapter,
  waits: JobWaits,
  events: JobEvents,
  id: string,
  options?: { force?: boolean },
): Promise<JobRecord> {
  requireCapability(storage.capabilities, 'children', 'children');

  async function stop(jobId: string): Promise<void> {
    try {
      // A running job may be adding children right now. They can be listed only after it has stopped.
      const { state, cleanUp } = await cancelJob(storage, events, jobId, options);
      if (state === 'active' && cleanUp !== 'started') await waits.forJob(jobId, STOP_TIMEOUT_MS);
    } catch (error) {
      if (!hasCode(error, 'already_finished') && !hasCode(error, 'not_found')) throw error;
    }
  }

  /** A clean-up saves each of its calls before it enqueues their children, so those are known by the time that they are listed. */
  async function* childrenOf(parent: JobRecord, of: 'open' | 'outcomes'): AsyncGenerator<string[]> {
    for await (const ids of savedNames(storage, parent.id, { of })) {
      const spared = parent.cleanUp && !options?.force ? await cleanUpPrefixes(storage, parent) : [];
      yield ids.filter((childId) => !spared.some((prefix) => childId.startsWith(prefix)));
    }
  }

  async function cancelChildren(parent: JobRecord): Promise<void> {
    for await (const ids of childrenOf(parent, 'open')) await Promise.all(ids.map(stop));
    // Finished children are searched too, because their own children continue without them.
    for (const kind of ['open', 'outcomes'] as const) {
      for await (const ids of childrenOf(parent, kind)) {
        for (const child of await Promise.all(ids.map((childId) => storage.get(childId)))) {
          // An unrelated job may have reused the id of a deleted child.
          if (child?.parent === parent.id && child.children) await cancelChildren(child);
        }
      }
    }
  }

  await stop(id);
  const job = await storage.get(id);
  if (job === null) throw new OrchdError('not_found', `there is no job ${id}`);
  await cancelChildren(job);
  return (await storage.get(id)) ?? job;
}

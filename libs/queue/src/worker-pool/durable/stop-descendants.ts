import { hasCode, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { getRelative } from '../../job/paced-reads.js';
import type { JobEvents } from '../../handler/job-events.js';
import { cleanUpPrefixes } from '../../saved/clean-up-children.js';
import { savedNames } from '../../saved/saved-values.js';

/**
 * Cancels the open descendants of a job, except for those that serve a clean-up. Resolves with the nearest level that still has an open job, or
 * with null if there is none. Repeat the call until then, because a running job can add children until it has stopped.
 *
 * @param onPage is called for each page of children, and can throw to stop the search
 */
export async function stopDescendants(
  storage: StorageAdapter,
  events: JobEvents,
  parent: JobRecord,
  onPage: () => void,
): Promise<'children' | 'deeper' | null> {
  let open: 'children' | 'deeper' | null = null;
  // Finished children are searched too, because their own children continue without them.
  for (const kind of ['open', 'outcomes'] as const) {
    for await (const page of savedNames(storage, parent.id, { of: kind })) {
      onPage();
      const spared = parent.cleanUp ? await cleanUpPrefixes(storage, parent) : [];
      const ids = page.filter((id) => !spared.some((prefix) => id.startsWith(prefix)));
      if (kind === 'open') await Promise.all(ids.map((id) => cancelIfOpen(storage, events, id)));
      for (const child of await Promise.all(ids.map((id) => getRelative(storage, id)))) {
        // An unrelated job may have reused the id of a deleted child.
        if (child?.parent !== parent.id) continue;
        if (child.finishedAt === null) open = 'children';
        else if (kind === 'open') continue;
        if (child.children && (await stopDescendants(storage, events, child, onPage))) open ??= 'deeper';
      }
    }
  }
  return open;
}

async function cancelIfOpen(storage: StorageAdapter, events: JobEvents, id: string): Promise<void> {
  try {
    const job = await storage.cancel(id);
    if (job.state === 'cancelled') events.emitCancelled(storage, job);
  } catch (error) {
    if (!hasCode(error, 'already_finished') && !hasCode(error, 'not_found')) throw error;
  }
}

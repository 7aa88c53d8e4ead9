import { hasCode, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import type { JobEvents } from '../../handler/job-events.js';
import { cancelDescendants } from '../../workflow/saved/descendants.js';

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
  onPage?: () => void,
): Promise<'children' | 'deeper' | null> {
  let open: 'children' | 'deeper' | null = null;
  const onOpen = (job: JobRecord): void => {
    if (open !== 'children') open = job.parent === parent.id ? 'children' : 'deeper';
  };
  await cancelDescendants({ storage, onPage, onOpen, cancel: (id) => cancelIfOpen(storage, events, id) }, [parent]);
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

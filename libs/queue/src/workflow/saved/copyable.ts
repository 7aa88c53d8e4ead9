import { jobIsEmptied, OrchdError, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { idPrefix } from './child-ids.js';
import { firstSaved } from './saved-values.js';

/** Rejects with the reason if the job cannot be started over. */
export async function assertCopyable(storage: StorageAdapter, job: JobRecord, acceptsDone = false): Promise<void> {
  const { id, state, parent } = job;
  if (state !== 'dead' && state !== 'cancelled' && !(state === 'done' && acceptsDone)) {
    const hint = state === 'done' ? '. To repeat its work, set the option done, or --done on the command line' : '';
    throw new OrchdError('not_dead', `job ${id} is ${state}, not ${acceptsDone ? 'done, ' : ''}dead or cancelled${hint}`);
  }
  if (job.emptied) throw jobIsEmptied(id);
  if (state === 'dead' && job.cleanUp) {
    throw new OrchdError(
      'conflict',
      `job ${id} died during its clean-up. Retry it to finish the clean-up, or undo its work yourself and delete it`,
    );
  }
  if (parent !== undefined && (await storage.get(parent)) !== null) {
    const message =
      `job ${id} is a child, and its parent would not get the result of a copy. ` +
      `Starting ${parent} over repeats all of its steps and children, and does not undo them`;
    throw new OrchdError('conflict', message);
  }
  if (job.children !== undefined && (await wasEnqueuedWithChildren(storage, job))) {
    throw new OrchdError(
      'conflict',
      `job ${id} was enqueued with its children, which a copy would lack. ${state === 'done' ? 'A' : 'A retry keeps them, and a'} new request repeats them`,
    );
  }
}

/** The ids from `ctx.children` share a prefix, so any other id sorts either first or after that range. */
async function wasEnqueuedWithChildren(storage: StorageAdapter, job: JobRecord): Promise<boolean> {
  const prefix = idPrefix(job, null);
  for (const kind of ['open', 'outcomes'] as const) {
    for (const cursor of ['', `${prefix}z`]) {
      const child = await firstSaved(storage, job.id, { of: kind, cursor, brief: true });
      if (child !== undefined && !child.name.startsWith(prefix)) return true;
    }
  }
  return false;
}

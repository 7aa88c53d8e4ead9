// Cancels the descendants of a job in an order that starts none of them.
import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { getRelative } from '../../job/paced-reads.js';
import { holdsSlot } from '../../job/slots.js';
import { cleanUpPrefixes } from './clean-up-children.js';
import { savedNames } from './saved-values.js';

const HOLDERS_AT_A_TIME = 1000;

export interface DescendantSearch {
  readonly storage: StorageAdapter;
  /** Includes the children that serve a clean-up. */
  readonly force?: boolean | undefined;
  /** Is called before each page of jobs, and can throw to stop the search. */
  readonly onPage?: (() => void) | undefined;
}

export interface DescendantCancellation extends DescendantSearch {
  /** Cancels one job, and also resolves if that job has finished or is gone. */
  readonly cancel: (id: string) => Promise<unknown>;
  /** Is called for each descendant that is still open afterwards. */
  readonly onOpen?: (job: JobRecord) => void;
}

/** Yields pages of a job's children. By default it includes the finished ones, because their own children continue without them. */
export async function* childrenOf(
  { storage, force, onPage }: DescendantSearch,
  parent: JobRecord,
  kinds: readonly ('open' | 'outcomes')[] = ['open', 'outcomes'],
): AsyncGenerator<JobRecord[]> {
  for (const of of kinds) {
    for await (const page of savedNames(storage, parent.id, { of })) {
      onPage?.();
      // A clean-up saves each of its calls before it enqueues their children, so those are known by the time that they are listed.
      const spared = parent.cleanUp && !force ? await cleanUpPrefixes(storage, parent) : [];
      const ids = page.filter((id) => !spared.some((prefix) => id.startsWith(prefix)));
      const found = await Promise.all(ids.map((id) => getRelative(storage, id)));
      // An unrelated job may have reused the id of a deleted child.
      yield found.filter((child): child is JobRecord => child?.parent === parent.id);
    }
  }
}

/**
 * Cancels the open descendants of these jobs. A parent goes before its children, because the loss of its last child would start it. The
 * holder of a slot or a worker goes as late as possible, because the next job would start in its place.
 *
 * It does not wait for a running job, which can add children until it has stopped.
 */
export async function cancelDescendants(how: DescendantCancellation, roots: readonly JobRecord[]): Promise<void> {
  const { storage, cancel, onOpen, onPage } = how;
  /** The postponed holders by their ids, and whether each has children. */
  const holders = new Map<string, boolean>();

  async function cancelChildren(parent: JobRecord): Promise<void> {
    for await (const children of childrenOf(how, parent, ['open'])) {
      for (const child of children) if (child.state === 'active' || holdsSlot(child)) holders.set(child.id, child.children !== undefined);
      await Promise.all(children.filter(({ id }) => !holders.has(id)).map(({ id }) => cancel(id)));
    }
    for await (const children of childrenOf(how, parent)) await descend(children.filter(({ id }) => !holders.has(id)));
  }

  async function descend(jobs: readonly JobRecord[]): Promise<void> {
    for (const job of jobs) {
      if (job.finishedAt === null) onOpen?.(job);
      // A child that its running parent has only just added is not cancelled yet.
      if (job.children && (job.finishedAt !== null || job.cancelRequested)) await cancelChildren(job);
    }
  }

  for (const root of roots) await cancelChildren(root);
  while (holders.size > 0) {
    // The children of one holder can be waiting for the slot of another.
    const parents = [...holders.keys()].filter((id) => holders.get(id));
    for (const rest = parents.length > 0 ? parents : [...holders.keys()]; rest.length > 0;) {
      onPage?.();
      const ids = rest.splice(0, HOLDERS_AT_A_TIME);
      await Promise.all(ids.map((id) => cancel(id)));
      for (const id of ids) holders.delete(id);
      const jobs = await Promise.all(ids.map((id) => getRelative(storage, id)));
      await descend(jobs.filter((job) => job !== null));
    }
  }
}

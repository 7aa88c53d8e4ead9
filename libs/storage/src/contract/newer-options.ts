import { checkList } from './arguments.js';
import { isListedState, type CancelOptions } from './job-management.js';
import type { StorageCapabilities } from './storage-status.js';
import type { JobPage, ListQuery, NewJob, PrunePolicy, ReleaseOptions } from './storage-types.js';

/** An option that an older version would silently ignore, and the capability of a storage that knows it. */
export interface NewerOption {
  readonly field: string;
  readonly capability: 'groupHolds' | 'signals' | 'queueRetention' | 'cancelsDead';
}

/** Returns the newer option that a call uses, if any. The arguments have not been validated yet. */
export function newerOption(method: string, [first, second]: readonly unknown[]): NewerOption | undefined {
  if (method === 'enqueue' && Array.isArray(first) && first.some((job?: NewJob) => job?.group?.rate !== undefined)) {
    return { field: 'group.rate', capability: 'groupHolds' };
  }
  if (method === 'prune' && Object.keys((first as PrunePolicy | undefined)?.queues ?? {}).length > 0) {
    return { field: 'queues', capability: 'queueRetention' };
  }
  if (method === 'cancel' && (second as CancelOptions | undefined)?.dead) return { field: 'dead', capability: 'cancelsDead' };
  const options = method === 'release' ? (second as ReleaseOptions | undefined) : undefined;
  if (options?.forSignal !== undefined) return { field: 'forSignal', capability: 'signals' };
  return options?.holdGroup ? { field: 'holdGroup', capability: 'groupHolds' } : undefined;
}

/** Validates and applies `states` for a storage of version 0.5 or older, which ignores that option. */
export async function listInStates(
  capabilities: StorageCapabilities,
  query: ListQuery | undefined,
  list: () => Promise<JobPage>,
): Promise<JobPage> {
  if (query?.states === undefined) return list();
  checkList(capabilities, query);
  const { jobs, nextCursor } = await list();
  return { jobs: jobs.filter(({ state }) => isListedState(state, query)), nextCursor };
}

import { checkAckBroadcast } from '../contract/ack-options.js';
import { checkRemove } from '../contract/arguments.js';
import { checkJobSupported, requireCapability } from '../contract/capabilities.js';
import { matchesFilters } from '../contract/job-management.js';
import { listInStates, newerOption } from '../contract/newer-options.js';
import { StorageAdapter } from '../contract/storage-adapter.js';
import { StorageBackend } from '../contract/storage-backend.js';
import { StorageCoordination } from '../contract/storage-coordination.js';

/**
 * Updates an adapter that extends its own, older copy of the contract. The adapter receives the methods that were added since, with their
 * default implementations. It also starts to reject or apply the options that its copy would ignore.
 */
export function upgradeAdapter(adapter: StorageAdapter): StorageAdapter {
  if (!('call' in adapter) || (adapter as object) instanceof StorageAdapter) return adapter;
  addAckBroadcast(adapter);
  const list = (adapter.list as StorageAdapter['list'] | undefined)?.bind(adapter);
  if (list) adapter.list = (query) => listInStates(adapter.capabilities, query, () => list(query));
  const knowsAllOptions = 'doRefund' in (adapter as object);
  const lacksComposition = !('getByKey' in (adapter as object));
  for (const { prototype } of [StorageAdapter, StorageCoordination, StorageBackend]) {
    for (const [name, method] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (!(name in adapter)) Object.defineProperty(adapter, name, method);
    }
  }
  if (knowsAllOptions) return adapter;
  for (const name of ['enqueue', 'release', 'prune'] as const) {
    checkFirst(adapter, name, (...args) => {
      const option = newerOption(name, args);
      if (option !== undefined) requireCapability(adapter.capabilities, option.capability, option.field);
    });
  }
  if (lacksComposition) addEarlierOptions(adapter);
  return adapter;
}

function addAckBroadcast(adapter: StorageAdapter): void {
  const ack = adapter.ack.bind(adapter);
  adapter.ack = async (lease, result, options) => {
    const broadcast = checkAckBroadcast(options);
    await ack(lease, result, broadcast === undefined ? options : { ...options, broadcast: undefined });
    if (broadcast !== undefined) adapter.broadcast(broadcast.channel, broadcast.text).catch(() => undefined);
  };
}

/** Handles the options that the contract of version 0.3 knows, for a copy that is older still. */
function addEarlierOptions(adapter: StorageAdapter): void {
  const requireIf = (isUsed: unknown, feature: Parameters<typeof requireCapability>[1], field: string): void => {
    if (isUsed) requireCapability(adapter.capabilities, feature, field);
  };
  checkFirst(adapter, 'enqueue', (jobs) => jobs.forEach((job) => checkJobSupported(adapter.capabilities, { ...job, meta: undefined })));
  checkFirst(adapter, 'claim', (request) => requireIf(request.maxActive !== undefined, 'groups', 'maxActive'));
  checkFirst(adapter, 'ack', (_lease, _result, options) => checkRemove(adapter.capabilities, options?.remove));
  checkFirst(adapter, 'nack', (_lease, _error, _disposition, options) => checkRemove(adapter.capabilities, options?.remove));
  checkFirst(adapter, 'release', (_lease, options) => requireIf(options?.forChildren, 'children', 'forChildren'));
  checkFirst(adapter, 'pause', (_queue, options) => requireIf(options?.forMs !== undefined, 'timedPauses', 'forMs'));
  checkFirst(adapter, 'prune', (policy) => requireIf(policy.keepDead, 'retention', 'keepDead'));
  const list = adapter.list.bind(adapter);
  adapter.list = async (query = {}) => {
    const { jobs, nextCursor } = await list(query);
    return { jobs: jobs.filter((job) => matchesFilters(job, query)), nextCursor };
  };
  // The current method adds paging to the adapter's own `doSchedules`.
  adapter.schedules = StorageCoordination.prototype.schedules.bind(adapter);
}

type Checked = 'enqueue' | 'claim' | 'ack' | 'nack' | 'release' | 'pause' | 'prune';

function checkFirst<M extends Checked>(adapter: StorageAdapter, name: M, check: (...args: Parameters<StorageAdapter[M]>) => unknown): void {
  const method = adapter[name];
  const checked = async (...args: Parameters<StorageAdapter[M]>): Promise<unknown> => {
    check(...args);
    return Reflect.apply(method, adapter, args) as Promise<unknown>;
  };
  Object.assign(adapter, { [name]: checked });
}

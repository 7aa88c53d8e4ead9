import { checkJobSupported, requireCapability } from './capabilities.js';
import { StorageAdapter } from './storage-adapter.js';
import { StorageBackend } from './storage-backend.js';

/**
 * Updates an adapter that extends its own, older copy of the contract. The adapter receives the methods that were added since, with their
 * default implementations. It also starts to reject the options that its copy would ignore.
 */
export function upgradeAdapter(adapter: StorageAdapter): StorageAdapter {
  if (!('call' in adapter) || 'getByKey' in (adapter as object)) return adapter;
  for (const { prototype } of [StorageAdapter, StorageBackend]) {
    for (const [name, method] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (!(name in adapter)) Object.defineProperty(adapter, name, method);
    }
  }
  const enqueue = adapter.enqueue.bind(adapter);
  const claim = adapter.claim.bind(adapter);
  const release = adapter.release.bind(adapter);
  adapter.enqueue = async (jobs, options) => {
    for (const job of jobs) checkJobSupported(adapter.capabilities, { ...job, meta: undefined });
    return enqueue(jobs, options);
  };
  adapter.claim = async (request) => {
    if (request.maxActive !== undefined) requireCapability(adapter.capabilities, 'groups', 'maxActive');
    return claim(request);
  };
  adapter.release = async (lease, options) => {
    if (options?.forChildren) requireCapability(adapter.capabilities, 'children', 'forChildren');
    return release(lease, options);
  };
  return adapter;
}

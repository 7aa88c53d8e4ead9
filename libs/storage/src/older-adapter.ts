// An adapter that extends its own copy of orchd 2.0.0 inherits neither the methods nor the checks that the contract has gained since.
import { unsupported } from './contract/capabilities.js';
import { InvalidArgumentError, type StorageAdapter } from './contract/index.js';
import { changeEach, checkJobsChange } from './contract/job-changes.js';
import { checkEnqueue } from './contract/checks/new-job.js';
import { overlay } from './encryption/overlay.js';

/** Returns an adapter that rejects the features that its own copy of the contract does not know. */
export function withCurrentContract(adapter: StorageAdapter): StorageAdapter {
  const known: Partial<StorageAdapter> = adapter;
  if (known.overrideGroup !== undefined) return adapter;
  if (known.setOpenCheck === undefined) throw new InvalidArgumentError('adapter', 'must extend the StorageAdapter of orchd 2.0.0 or later');
  return overlay(adapter, {
    async enqueue(jobs, options) {
      // The adapter's own validation would drop `keepSlot` without an error.
      if (jobs.some(({ group }) => group?.keepSlot)) checkEnqueue(adapter.capabilities, jobs, options?.lease);
      return adapter.enqueue(jobs, options);
    },
    changeJobs: async (ids, change) => changeEach(adapter, ids, checkJobsChange(ids, change)),
    overrideGroup: () => Promise.reject(unsupported(adapter.capabilities, 'groupOverrides', 'override')),
  });
}

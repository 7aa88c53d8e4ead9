import { LocalStorageAdapter, type Journal, type LocalStorageOptions, type WriteReceipt } from '../../local/index.js';

const RECEIPT: WriteReceipt = { written: async () => undefined, durable: async () => undefined };

/** A journal that stores nothing. */
const NO_JOURNAL: Journal = {
  capabilities: {
    kind: 'memory',
    durability: 'memory',
    shared: false,
    persistent: false,
    types: true,
    newestFirst: true,
    lastEndedFirst: true,
    promotes: true,
    earlierErrors: true,
    meta: true,
    schedules: true,
  },
  health(state) {
    const reason = state === 'open' ? null : `the storage is ${state}`;
    return { state, writable: reason === null, reason, replay: null, figures: {} };
  },
  open: async () => undefined,
  accepts: () => true,
  assertAccepts: () => undefined,
  append: () => RECEIPT,
  appendJobs: () => RECEIPT,
  flushed: () => null,
  close: async () => undefined,
};

/** Keeps jobs in the memory of this process. Use it for tests and for jobs that may be lost, because `close` discards everything. */
export class MemoryStorageAdapter extends LocalStorageAdapter {
  constructor(options: LocalStorageOptions = {}) {
    super(NO_JOURNAL, options);
  }
}

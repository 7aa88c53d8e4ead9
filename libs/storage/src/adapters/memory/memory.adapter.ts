import {
  LOCAL_CAPABILITIES,
  LocalStorageAdapter,
  type Journal,
  type LocalStorageOptions,
  type WriteReceipt,
} from '../../in-process/index.js';

const RECEIPT: WriteReceipt = { written: async () => undefined, durable: async () => undefined };

const NO_JOURNAL: Journal = {
  capabilities: { kind: 'memory', durability: 'memory', persistent: false, ...LOCAL_CAPABILITIES },
  health(state) {
    const reason = state === 'open' ? null : `the storage is ${state}`;
    return { state, writable: reason === null, reason, replay: null, figures: {} };
  },
  open: async () => undefined,
  accepts: () => true,
  assertAccepts: () => undefined,
  append: () => RECEIPT,
  appendJobs: () => RECEIPT,
  atomically: (appends) => appends(),
  flushed: () => null,
  close: async () => undefined,
};

/** Keeps jobs in the memory of this process. Use it for tests and for jobs that may be lost, because `close` discards everything. */
export class MemoryStorageAdapter extends LocalStorageAdapter {
  constructor(options: LocalStorageOptions = {}) {
    super(NO_JOURNAL, options);
  }
}

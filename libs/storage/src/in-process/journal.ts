import { BUILT_IN_CAPABILITIES } from '../contract/capabilities.js';
import type { OrchdError, StorageCapabilities, StorageHealth, StorageState } from '../contract/index.js';
import type { JobEntry, JobEvent, JobTable } from '../job-table/index.js';

/** What the memory and WAL storages have in common. */
export const LOCAL_CAPABILITIES = { shared: false, storedLeases: true, ...BUILT_IN_CAPABILITIES } as const;

/** Reports the progress of an append. */
export interface WriteReceipt {
  /** Resolves when the append would survive kill -9 of this process. */
  written(): Promise<void>;
  /** Resolves when the append is durable in the declared class. */
  durable(): Promise<void>;
}

/** A full disk rejects `enqueue`, and reserves its remaining space for `settle`. */
export type Purpose = 'enqueue' | 'settle';

/** A durable shared record. */
export interface StoredRecord {
  readonly kind: string;
  readonly name: string;
  readonly text: string;
  readonly writtenAt: number;
  readonly ttlMs: number | undefined;
}

/** Keeps the durable shared records apart from the events. */
export interface RecordStore {
  /** Returns the stored records, including those that have expired since the last purge. */
  all(): StoredRecord[];
  has(kind: string, name: string): boolean;
  /** Throws `storage_full` if a record with this time to live cannot be stored now. */
  assertHasRoom(ttlMs: number | undefined): void;
  /** Like `delete`, it resolves when the change is durable. Concurrent changes share one write. */
  put(record: StoredRecord): Promise<void>;
  delete(kind: string, name: string): Promise<void>;
  /** Drops the records that are not live, and erases the contents of all records that were dropped, replaced or deleted. */
  purge(isLive: (record: StoredRecord) => boolean): Promise<void>;
}

/** What a journal needs from its storage. */
export interface JournalOwner {
  /** Returns the state that belongs to no job, which must be written again before the start of the journal is deleted. */
  preamble(): JobEvent[];
  /** True if `open` should give up. */
  isClosing(): boolean;
  /** Called when the journal accepts writes again after rejecting some. */
  onSpace(): void;
  /** Called when the journal has failed. It accepts nothing until it is reopened. */
  onFailure(error: OrchdError): void;
}

/**
 * Stores the events of a JobTable in order, so that a replay rebuilds the same table. The table applies an event before it is appended. New
 * jobs are the exception: they are appended first, and become visible once they are durable (R14).
 */
export interface Journal {
  readonly capabilities: StorageCapabilities;
  /** Absent if the journal stores nothing. */
  readonly records?: RecordStore;
  /** True while the disk is full. */
  readonly isFull?: boolean;
  health(state: StorageState): StorageHealth;
  /** Replays everything into an empty table. */
  open(table: JobTable, owner: JournalOwner): Promise<void>;
  accepts(purpose: Purpose): boolean;
  /** Throws what `append` would throw now. Call it before changing the table. */
  assertAccepts(purpose: Purpose): void;
  append(event: JobEvent): WriteReceipt;
  /** Appends whole jobs and their saved values atomically. An entry whose id is in the table is a changed copy that replaces that job. */
  appendJobs(entries: readonly JobEntry[]): WriteReceipt;
  /** Runs `appends`, whose events then survive a crash either all or not at all. */
  atomically<T>(appends: () => T): T;
  /** Resolves when everything appended so far is durable. Returns null if it already is. */
  flushed(): Promise<void> | null;
  /** Resolves when everything appended is durable and all resources are released. */
  close(): Promise<void>;
}

import type { GroupHold, GroupOverride } from './composition.js';
import type { JobRecord } from './job-record.js';
import type { StoredSignal } from './signals.js';
import type { SavedValue } from './storage-types.js';
import type { RecordChange } from './shared-records.js';

/** A job that is being moved to another storage, including the data that a {@link JobRecord} does not expose. It is never active. */
export interface MovedJob extends JobRecord {
  /** Lets the new storage recognize a repeated request (R11). */
  readonly fingerprint: string | null;
  /** The full delay of a job that was delayed by a duration (R9). It is null if the job is due at `runAt` or is not delayed. */
  readonly delayMs: number | null;
  /** How long ago the job finished, by the clock of its storage (R16). */
  readonly finishedForMs: number | null;
  /**
   * The `createdAt` of the job's parent, which distinguishes the parent from a later job with the same id. It is 0 if the parent has been
   * deleted, and absent if the job is not a child.
   */
  readonly parentCreatedAt?: number;
  /** The job's steps (their `state` is null) and the outcomes of its children. Absent if there are none. */
  readonly saved?: readonly SavedValue[];
  /** The job's signals, in order. They keep their `seq`, because steps refer to it. Absent if there are none. */
  readonly signals?: readonly StoredSignal[];
}

/** The stored time of a group that is being moved to another storage (R36). */
export interface MovedGroupHold extends GroupHold {
  readonly queue: string;
  readonly key: string;
  /** When the time no longer matters, in epoch milliseconds. For a rate, this is later than `until`. */
  readonly expiresAt: number;
}

/** The override of a group that is being moved to another storage (R44). The target receives it through `overrideGroup`. */
export interface MovedGroupOverride {
  readonly queue: string;
  readonly key: string;
  readonly override: GroupOverride;
}

/** A snapshot of everything in a storage. */
export interface JobExport {
  readonly total: number;
  /**
   * The jobs of each state are in the order in which they would leave that state. Jobs with `waitsFor: 'group'` follow all jobs without
   * `waitsFor`. Jobs with `waitsFor: 'children'` come next, and each of them follows its open children. Jobs without a parent that wait for
   * a debounce group come last. This order lets an importer fill slots and wake parents after every call, except in the group of
   * a parent that keeps its slot with `keepSlot`. Hold that group until the parent has arrived.
   */
  readonly jobs: Iterable<MovedJob>;
  /** The lowest epoch that the new storage may use. A deleted job with the same id as a future job may have had any lower epoch (R3). */
  readonly epochFloor: number;
  /** The queues that are paused until they are resumed. */
  readonly pausedQueues: readonly string[];
  /** The names of the schedules that were stored with `isExtended`. */
  readonly extendedSchedules?: ReadonlySet<string>;
  /** Import these before the jobs, so that a held group admits none of them. */
  readonly groupHolds?: readonly MovedGroupHold[];
  /** Set these before the holds are imported, because a new rate clears a hold. */
  readonly groupOverrides?: readonly MovedGroupOverride[];
}

/** A shared record that is being moved to another storage. Its `ttlMs` is the time that it has left. */
export type MovedRecord = Pick<RecordChange, 'kind' | 'name' | 'ttlMs'> & { readonly text: string };

/** The contents of a storage, except for its schedules and pauses, which other methods return. Each sequence can be read once. */
export interface StorageExport extends Pick<JobExport, 'epochFloor'> {
  /** In the order that {@link JobExport.jobs} describes. */
  readonly jobs: AsyncIterable<MovedJob> | Iterable<MovedJob>;
  readonly groupHolds?: AsyncIterable<MovedGroupHold> | Iterable<MovedGroupHold>;
  readonly groupOverrides?: AsyncIterable<MovedGroupOverride> | Iterable<MovedGroupOverride>;
  /** Includes at least the durable records. */
  readonly records?: AsyncIterable<MovedRecord> | Iterable<MovedRecord>;
  /** The names of the schedules that were stored with `isExtended`. Without this, all schedules count as extended. */
  readonly extendedSchedules?: ReadonlySet<string>;
}

/**
 * What happened to a moved job.
 *
 * - `imported`: the job was added.
 * - `present`: a job with the same id and `createdAt` was already stored, and was left unchanged.
 * - `taken`: the job was not added, because another job has its id, its dedupe key or the unique key that it holds.
 */
export type ImportOutcome = 'imported' | 'present' | 'taken';

/** The synchronous export of adapters that have their jobs in memory. Migrations use `StorageAdapter.exportAll` instead. */
export interface JobExporter {
  /** Call this before the first claim, while an adapter with `shared: false` has no active jobs. Throws `not_open`. */
  exportJobs(): JobExport;
}

/** An optional interface for adapters that accept jobs from another storage. */
export interface JobImporter {
  /**
   * Adds the jobs after the existing ones, in the given order and with all their fields. Resolves with one outcome per job once they are
   * durable. Repeating a call changes nothing. Rejects with `invalid_argument` if a job is active, and with the same errors as `enqueue`.
   */
  importJobs(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]>;
  /** Stores the times of groups, without shortening an existing one. An importer with the `groupHolds` capability must implement it. */
  importGroupHolds?(holds: readonly MovedGroupHold[]): Promise<void>;
}

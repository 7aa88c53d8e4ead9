import type { Clock } from '../../../runtime/clock.js';
import type { OrchdError } from '../../../contract/errors.js';
import type { FileSystem } from './disk/file-system.js';
import type { Warn } from './recovery/repair.js';

export type LogState = 'open' | 'full' | 'failed';

export interface LogOptions {
  dir: string;
  fs: FileSystem;
  clock: Clock;
  /** What `durable` waits for: a sync (`always`), or only the write. `interval` also syncs every 50 ms. */
  fsync: 'always' | 'interval' | 'never';
  /** The space for batches in a segment. It is reduced if the disk is small. */
  segmentBytes: number;
  /**
   * Returns the first records of a new segment, which hold the state that belongs to no job. They may already reflect records that follow
   * shortly after them, so replaying those records on top must be harmless.
   */
  preamble(): string;
  /** Called after every flush, which is the time to check whether the log needs compaction. */
  onFlushed?(): void;
  /** True if an old segment is about to be removed. The next spare then waits for that space, unless it is needed soon. */
  isCompacting?(): boolean;
  /** Not called for the initial state `open`. If the disk is full at the start, it is called before `open` resolves. */
  onStateChange(state: LogState, cause?: OrchdError): void;
  warn: Warn;
  /**
   * Called while another process holds the directory, with that process (`pid 12`) if it is known. Resolve with true to try again, or with
   * false to fail. By default, opening fails immediately.
   */
  waitsForFolder?: (holder: string | undefined) => Promise<boolean>;
  /** Returns the 8-byte salt of each new segment, for tests that compare bytes. Default: random. */
  newSalt?: () => Buffer;
  /** Opens the directory even if it is marked MIGRATED. */
  force?: boolean;
  /** Opens the directory although it is marked INCOMPLETE, because the caller is writing that copy. */
  isSalvageTarget?: boolean;
  /** For a log that replaces another one. All of its epochs are above this value. */
  lastEpochFloor?: number;
  /** Enqueues are rejected with `storage_busy` while more than this is waiting for the disk. Default: 8 MiB. */
  maxWaitingBytes?: number;
}

export interface LogExtent {
  state: LogState;
  /** The bytes in use in all segments. */
  bytes: number;
  /** Roughly how many of those bytes are the first records of each segment. */
  openingBytes: number;
  oldestSegment: number;
  currentSegment: number;
  currentOffset: number;
}

export interface LogStats extends LogExtent {
  segments: number;
  /** The disk space used: `bytes`, the unwritten rest of the current segment, and the spares. */
  diskBytes: number;
  waitingBytes: number;
  lastFsyncMs: number;
  fsyncP50Ms: number;
  fsyncP99Ms: number;
}

import { OrchdError, systemClock } from '../../contract/index.js';
import type { StorageCapabilities, StorageHealth, StorageState } from '../../contract/index.js';
import { realClock } from '../../runtime/real-time.js';
import { JobEntry, SavedEntry, type JobEvent, type JobTable, type StandaloneEntry } from '../../job-table/index.js';
import { LOCAL_CAPABILITIES } from '../../in-process/index.js';
import type { Journal, JournalOwner, LocalStorageOptions, Purpose, WriteReceipt } from '../../in-process/index.js';
import { Compactor } from './compactor.js';
import type { FileSystem } from './log/disk/file-system.js';
import { adviceForSeveralProcesses } from './log/disk/folder-lock.js';
import { nodeFileSystem } from './log/disk/node-file-system.js';
import { WriteAheadLog, type LogState } from './log/write-ahead-log.js';
import { encodeJob, recordBytes } from './job-codec.js';
import { encodeEvent } from './record-codec.js';
import { RecentDeletions } from './recent-deletions.js';
import { RecordsFile } from './records-file.js';
import { Replayer, wholeEntryOf } from './replayer.js';
import { SegmentFiles } from './segment-texts.js';
import { TextEvictor } from './text-evictor.js';

export type FsyncMode = 'always' | 'interval' | 'never';

export interface WalStorageOptions extends LocalStorageOptions {
  /** The data directory. It is created with mode 0700 if it is missing. Only one process can open it at a time. */
  readonly dir: string;
  /**
   * When a write reaches the disk: before it is acknowledged (`always`, the default), within 50 ms (`interval`), or when the operating
   * system decides (`never`).
   */
  readonly fsync?: FsyncMode;
  /** The size of a segment file. Default: 16 MiB. */
  readonly segmentBytes?: number;
  /** How much data may wait for the disk before enqueues are rejected with `storage_busy`. Default: 64 MiB. */
  readonly maxWaitingBytes?: number;
  /**
   * How long `open` waits for another process to release the directory before it rejects with `storage_locked`. `Infinity` is allowed.
   * Default: 0.
   */
  readonly lockWaitMs?: number;
  /** Opens the directory even if its jobs were moved to another storage, instead of rejecting with `storage_migrated`. */
  readonly force?: boolean;
  /** Called once for each problem, such as a torn write, a disk that does not sync, or a full disk. */
  readonly warn?: (message: string, details: object) => void;
  /** Reports the progress of the replay, in bytes. */
  readonly onReplay?: (done: number, total: number) => void;
  /** Replaces the file system in tests. */
  readonly fs?: FileSystem;
  /** Returns the salt of each new segment, for tests that compare bytes. */
  readonly newSalt?: () => Buffer;
}

const DURABILITY = { always: 'fsync', interval: 'interval', never: 'os' } as const;
export const DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024;
const DEFAULT_MAX_WAITING_BYTES = 64 * 1024 * 1024;
const LOCK_POLL_MS = 200;
/** If the disk does not respond for this long, `health` reports that the storage is not writable. */
const DISK_STALL_MS = 30_000;
const DEFAULT_THREADS = 4;
/** A small thread pool is harmless for most applications, so it is reported only after a sync has taken this long. */
const STALLED_SYNC_MS = 1000;
const ENOUGH_THREADS = 16;
/** The warning is logged once per process, because an application that waits for its directory opens the log many times. */
let isPoolSizeTold = false;

const SEVERAL_PROCESSES = `to run several processes, ${adviceForSeveralProcesses('--share-data-dir (ORCHD_SHARE_DATA_DIR=on)')} (ORCHD_STORAGE)`;

const REASONS = {
  closed: 'the log is closed',
  opening: 'the log is being replayed',
  closing: 'the log is being closed',
  full: 'the disk is full',
  failed: 'the disk failed',
} as const;

/** A journal in a directory. It consists of a write-ahead log (see FORMAT.md) and a compactor that keeps the log small. */
export class FolderJournal implements Journal {
  readonly capabilities: StorageCapabilities;
  readonly records: RecordsFile;
  /** Each `open` replaces it. */
  deletions: RecentDeletions | undefined;
  #log: WriteAheadLog | null = null;
  #compactor: Compactor | null = null;
  #table!: JobTable;
  #evictor!: TextEvictor;
  #failure: OrchdError | null = null;
  #isFull = false;
  /** True if a write was rejected. The owner is then notified when writes are accepted again. */
  #hasRejected = false;
  #replay: StorageHealth['replay'] = null;
  #diskFreeBytes: number | undefined;
  #isRefreshingFreeBytes = false;
  /** Why the directory is not open yet. */
  #waitReason: string | null = null;

  constructor(private readonly options: WalStorageOptions) {
    this.records = new RecordsFile(options.fs ?? nodeFileSystem, options.dir);
    this.capabilities = { kind: 'wal', durability: DURABILITY[options.fsync ?? 'always'], persistent: true, ...LOCAL_CAPABILITIES };
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  health(lifecycle: StorageState): StorageHealth {
    const state = lifecycle !== 'open' ? lifecycle : this.#failure ? 'failed' : this.#isFull ? 'full' : 'open';
    const reason = state === 'open' ? this.#stallReason() : (this.#failure?.message ?? this.#waitReason ?? REASONS[state]);
    return { state, writable: reason === null, reason, replay: this.#replay, figures: this.#figures() };
  }

  async open(table: JobTable, owner: JournalOwner): Promise<void> {
    this.#failure = null;
    this.#isFull = false;
    const deletions = new RecentDeletions(this.options.clock ?? realClock);
    const { dir, fs = nodeFileSystem, warn = () => undefined } = this.options;
    const files = new SegmentFiles(fs, dir, warn);
    const replayer = new Replayer(table, deletions, files);
    const log = await this.#replayWith(replayer, owner);
    await replayer.loadPayloads().catch(async (error: unknown) => {
      await log.close().catch(() => undefined);
      throw error;
    });
    if (log.extent().oldestSegment > 1) deletions.forgetBeforeReplay();
    await this.records.load((this.options.clock ?? systemClock).wallMs(), warn);
    table.jobs.raiseEpochFloor(log.epochFloor);
    this.#evictor = new TextEvictor(files, table);
    const compactor = new Compactor(table, log, this.#evictor);
    const { jobs } = table;
    const { groups } = jobs.states;
    const values = jobs.families.all().flatMap((family) => family.entries());
    for (const entries of [jobs.all(), jobs.schedules.all(), values, groups.times(), groups.overrides()]) {
      for (const entry of entries) compactor.add(entry, entry.segment, entry.recordBytes);
    }
    jobs.schedules.onDelete = jobs.families.onDelete = groups.onDelete = (entry: StandaloneEntry) => compactor.remove(entry);
    jobs.onForget = (entry) => {
      compactor.remove(entry);
      deletions.add(entry);
    };
    this.deletions = deletions;
    this.#table = table;
    this.#log = log;
    this.#compactor = compactor;
    compactor.compact();
  }

  accepts(purpose: Purpose): boolean {
    const accepts = this.#open.takes(purpose);
    this.#hasRejected ||= !accepts;
    return accepts;
  }

  assertAccepts(purpose: Purpose): void {
    this.#open.assertTakes(purpose);
  }

  append(event: JobEvent): WriteReceipt {
    const record = encodeEvent(event);
    const batch = this.#open.append(record);
    const appended = { record, batch, end: batch.bodyBytes };
    if (event.kind === 'settle' || event.kind === 'cancel') {
      const job = this.#table.jobs.get(event.id);
      if (job !== undefined) this.#evictor.finished(job, appended);
    }
    const entry = wholeEntryOf(this.#table, event);
    if (entry === undefined) return batch;
    const evict = entry instanceof JobEntry ? this.#evictor.rewriting(entry, appended) : this.#evictor.saving(entry, appended);
    const register = (): void => {
      this.#register(entry, batch.segment, Buffer.byteLength(record));
      evict?.();
    };
    if (event.kind === 'groupTime') {
      // An admission must not cause a sync or an early write. The previous record is safe, because the log syncs before it removes a segment.
      batch.afterWrite(register);
      return batch;
    }
    const receipt = afterDurable(batch, register);
    // No caller waits for an outcome that follows a requeue, and the log reports its own failures.
    receipt.durable().catch(() => undefined);
    return receipt;
  }

  appendJobs(entries: readonly JobEntry[]): WriteReceipt {
    const { jobs } = this.#table;
    const records: string[] = [];
    const fresh: JobEntry[] = [];
    const others: [entry: JobEntry | StandaloneEntry, recordBytes: number][] = [];
    const located: { entry: JobEntry | StandaloneEntry; isFresh: boolean; record: string; end: number }[] = [];
    let bytes = 0;
    let hasMovedResults = false;
    for (const entry of entries) {
      const record = encodeJob(entry);
      records.push(record);
      bytes += entry.recordBytes = recordBytes(entry, record);
      // Only a job with a unique key can be replaced.
      const holder = entry.keys?.unique === undefined ? undefined : jobs.get(entry.id);
      if (holder === undefined) fresh.push(entry);
      else others.push([holder, entry.recordBytes]);
      const isFresh = holder === undefined;
      if (!isFresh || this.#evictor.hasLargeText(entry)) located.push({ entry: holder ?? entry, isFresh, record, end: bytes });
      // The saved values and signals of a replaced job are in the log already.
      const family = isFresh ? jobs.families.find(entry) : undefined;
      if (family === undefined) continue;
      for (const value of family.entries()) {
        // Together, moved results can exceed a batch. They precede their job, so a replay drops them if the job is missing.
        if (value instanceof SavedEntry && value.isMovedResult) {
          this.append(value.toEvent());
          hasMovedResults = true;
          continue;
        }
        const valueRecord = encodeEvent(value.toEvent());
        const size = Buffer.byteLength(valueRecord);
        records.push(valueRecord);
        others.push([value, size]);
        bytes += size;
        located.push({ entry: value, isFresh, record: valueRecord, end: bytes });
      }
    }
    // A replacement is applied immediately, so a full disk must not reject it later. A job behind its moved results would be
    // rejected as busy.
    const batch = this.#open.append(records, fresh.length === entries.length && !hasMovedResults ? 'enqueue' : 'settle', bytes);
    const evictions = located.map(({ entry, isFresh, record, end }) => {
      const appended = { record, batch, end: batch.bodyBytes - bytes + end };
      if (!(entry instanceof JobEntry)) return this.#evictor.saving(entry, appended);
      return isFresh ? () => this.#evictor.stored(entry, appended) : this.#evictor.rewriting(entry, appended);
    });
    return afterDurable(batch, () => {
      for (const entry of fresh) this.#compactor!.add(entry, batch.segment, entry.recordBytes);
      for (const [entry, size] of others) this.#register(entry, batch.segment, size);
      for (const evict of evictions) evict?.();
    });
  }

  /** Call this once the new record is durable. Until then, the previous record keeps its segment alive. */
  #register(entry: JobEntry | StandaloneEntry, segment: number, recordBytes: number): void {
    const isLive = entry instanceof JobEntry ? this.#table.jobs.get(entry.id) === entry : !entry.isDeleted;
    if (isLive) this.#compactor!.replace(entry, segment, recordBytes);
  }

  atomically<T>(appends: () => T): T {
    return this.#open.atomically(appends);
  }

  flushed(): Promise<void> | null {
    return this.#open.isDurable ? null : this.#open.barrier();
  }

  async close(): Promise<void> {
    // This is awaited later, because the compactor's copies may be waiting for space until closing the log rejects them.
    const stopped = this.#compactor?.stop();
    try {
      await this.records.idle();
      await this.#log?.close();
    } finally {
      await stopped;
      this.#log = null;
      this.#compactor = null;
    }
  }

  get #open(): WriteAheadLog {
    return this.#log!;
  }

  async #replayWith(replayer: Replayer, owner: JournalOwner): Promise<WriteAheadLog> {
    const { dir, fsync = 'always', segmentBytes = DEFAULT_SEGMENT_BYTES, maxWaitingBytes = DEFAULT_MAX_WAITING_BYTES } = this.options;
    const { force = false, fs = nodeFileSystem, warn = () => undefined, clock = realClock, newSalt } = this.options;
    try {
      return await WriteAheadLog.open(
        {
          dir,
          fs,
          fsync,
          segmentBytes,
          maxWaitingBytes,
          force,
          waitsForFolder: this.#lockWait(owner),
          clock,
          preamble: () => owner.preamble().map(encodeEvent).join(''),
          onFlushed: () => {
            if (this.#log && this.#log.lastSyncMs >= STALLED_SYNC_MS) this.#warnOfSmallThreadPool();
            this.#compactor?.compact();
            if (!this.#hasRejected || !this.#log?.takes('enqueue')) return;
            this.#hasRejected = false;
            owner.onSpace();
          },
          isCompacting: () => this.#compactor?.isBusy ?? false,
          onStateChange: (state, cause) => this.#onLogState(state, cause, owner),
          warn,
          newSalt,
        },
        {
          records: (lines, segment, body) => replayer.records(lines, segment, body),
          progress: (done, total) => {
            // It is safe to give up here, because nothing has been written yet.
            if (owner.isClosing()) throw new OrchdError('not_open', 'the log was closed before it was replayed');
            this.#waitReason = null;
            this.#replay = { done, total };
            this.options.onReplay?.(done, total);
          },
        },
      );
    } finally {
      this.#replay = null;
      this.#waitReason = null;
    }
  }

  /** Returns a function that resolves with true when it is time to try again, and with false once `lockWaitMs` has passed. */
  #lockWait(owner: JournalOwner): (holder?: string) => Promise<boolean> {
    const { dir, lockWaitMs = 0, clock = realClock, warn } = this.options;
    const deadlineMs = clock.monoMs() + lockWaitMs;
    return async (holder = 'another process (pid unknown)') => {
      const leftMs = deadlineMs - clock.monoMs();
      if (leftMs <= 0) return false;
      const isFirst = this.#waitReason === null;
      this.#waitReason = `waiting for the data directory, held by ${holder}`;
      if (isFirst) warn?.(`${this.#waitReason}; ${SEVERAL_PROCESSES}`, { dir });
      await new Promise<void>((resolve) => {
        clock.setTimer(Math.min(LOCK_POLL_MS, leftMs), resolve);
      });
      if (owner.isClosing()) throw new OrchdError('not_open', `the storage was closed before ${dir} was free`);
      return true;
    };
  }

  /** Every sync uses libuv's thread pool. With the default size, four pbkdf2 calls were measured to delay a sync by two seconds. */
  #warnOfSmallThreadPool(): void {
    const threads = Number(process.env.UV_THREADPOOL_SIZE ?? DEFAULT_THREADS);
    if (this.options.fs !== undefined || threads >= ENOUGH_THREADS || isPoolSizeTold) return;
    isPoolSizeTold = true;
    const message = `libuv has ${threads} threads: crypto, DNS or other files may hold up the log; start Node with UV_THREADPOOL_SIZE=${ENOUGH_THREADS}`;
    this.options.warn?.(message, { threads });
  }

  #onLogState(state: LogState, cause: OrchdError | undefined, owner: JournalOwner): void {
    this.#isFull = state === 'full';
    if (this.#isFull) this.#compactor?.compact();
    if (state === 'failed' && cause !== undefined) {
      this.#failure = cause;
      owner.onFailure(cause);
    } else {
      owner.onSpace();
    }
  }

  #stallReason(): string | null {
    const stalledForMs = this.#open.stalledForMs;
    return stalledForMs > DISK_STALL_MS ? `the disk has not answered for ${Math.floor(stalledForMs / 1000)} s` : null;
  }

  #figures(): StorageHealth['figures'] {
    if (this.#log === null || this.#compactor === null) return {};
    void this.#refreshFreeBytes();
    const { segments, bytes, lastFsyncMs, fsyncP50Ms, fsyncP99Ms } = this.#log.stats();
    const { liveBytes } = this.#compactor;
    const liveRatio = bytes === 0 ? 1 : Math.min(1, liveBytes / bytes);
    return { segments, bytes, liveBytes, liveRatio, lastFsyncMs, fsyncP50Ms, fsyncP99Ms, diskFreeBytes: this.#diskFreeBytes };
  }

  /** Updates the figure for the next call of `health`, because a disk can be slow to respond. */
  async #refreshFreeBytes(): Promise<void> {
    if (this.#isRefreshingFreeBytes) return;
    this.#isRefreshingFreeBytes = true;
    const { dir, fs = nodeFileSystem } = this.options;
    this.#diskFreeBytes = await fs.freeBytes(dir).catch(() => undefined);
    this.#isRefreshingFreeBytes = false;
  }
}

/** Returns a receipt that runs `callback` before it reports the batch as durable. */
function afterDurable(batch: WriteReceipt, callback: () => void): WriteReceipt {
  const durable = batch.durable().then(callback);
  return { written: () => batch.written(), durable: () => durable };
}

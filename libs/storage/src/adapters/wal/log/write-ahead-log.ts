import { hasCode, OrchdError } from '../../../contract/errors.js';
import { BatchKind } from './batch-codec.js';
import { lacksSpace, passes, unavailable } from './damage.js';
import { GroupCommit } from './group-commit.js';
import type { LogExtent, LogOptions, LogState, LogStats } from './log-options.js';
import { nextEpochFloor, openFolder, segmentFileBytes, type OpenedFolder } from './opening.js';
import { SegmentAllocator } from './segment-allocator.js';
import type { Replay } from './recovery.js';
import { SegmentChain } from './segment-chain.js';
import { HEADER_BYTES } from './segment-header.js';
import { SpareSegments } from './spare-segments.js';
import { probeSyncs, SyncTimes } from './sync-times.js';
import { LogTimers } from './log-timers.js';
import type { WriteReceipt, Reserve, PendingBatch } from './pending-batch.js';
import { BatchQueue } from './batch-queue.js';

export type { WriteReceipt, LogExtent, LogOptions, LogState, LogStats, Replay, Reserve };

const MAX_BATCH_BYTES = 2 ** 20;
const BATCHES_PER_SEGMENT = 4;
const DEFAULT_WAITING_BYTES = 8 * 2 ** 20;

/**
 * A log of text records in a folder, as FORMAT.md describes it. It knows bytes, batches and segments; what a record means is its user's
 * business.
 *
 * `open` -> replay -> `append` ... -> `close`. Once it has failed it stays failed: every append throws `storage_unavailable`.
 */
export class WriteAheadLog {
  /** Epochs handed out by this boot are at least this; above all that any earlier boot can have handed out. */
  readonly epochFloor: number;
  /** Number of this opening; the folder's highest. */
  readonly boot: number;
  /** Room for batches in a segment of this boot, after what the disk allowed. */
  readonly segmentBytes: number;

  readonly #queue: BatchQueue;
  readonly #spares: SpareSegments;
  readonly #chain: SegmentChain;
  readonly #allocator: SegmentAllocator;
  readonly #commit: GroupCommit;
  readonly #times = new SyncTimes();
  readonly #timers: LogTimers;
  #failure: OrchdError | undefined;
  /** The segment that is being, or was last, removed. */
  #removing: number | undefined;
  /** Resolves when no segment is being removed. */
  #removal: Promise<void> = Promise.resolve();
  /** Resolves when no look at the folder is under way: it needs the open files. */
  #watching: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;
  #phase: 'opening' | 'open' | 'closed' = 'opening';
  /** The last appended batch of each kind: the compactor's may go past the others, and an enqueue may be refused while settles before it still wait. */
  readonly #last = new Map<Reserve, PendingBatch>();

  /**
   * Resolves when all records of the folder have been handed to `replay` and are on disk, and the log can be appended to. Rejects with
   * `storage_locked`, `storage_damaged`, `storage_unavailable`, or `storage_full` where the disk has no space to begin; it may have later.
   */
  static open(options: LogOptions, replay: Replay): Promise<WriteAheadLog> {
    return WriteAheadLog.#open(options, replay).catch((error: unknown) => {
      if (error instanceof Error && lacksSpace(error.cause)) throw new OrchdError('storage_full', error.message, { cause: error.cause });
      throw error;
    });
  }

  static async #open(options: LogOptions, replay: Replay): Promise<WriteAheadLog> {
    const opened = await openFolder(options, replay);
    let log: WriteAheadLog | undefined;
    try {
      log = new WriteAheadLog(options, opened, await segmentFileBytes(options, opened));
      await log.#begin();
      return log;
    } catch (error) {
      await log?.close();
      if (!log) await opened.release();
      throw unavailable('The log cannot be begun', error);
    }
  }

  private constructor(
    private readonly options: LogOptions,
    private readonly opened: OpenedFolder,
    fileBytes: number,
  ) {
    const { dir, fs, clock, fsync } = options;
    const { result, folder } = opened;
    this.boot = result.boot + 1;
    this.epochFloor = nextEpochFloor(Math.max(result.epochFloor, options.lastEpochFloor ?? 0), clock.wallMs(), options.warn);
    this.segmentBytes = fileBytes - HEADER_BYTES;
    const syncs = fsync === 'always';
    const limits = {
      batchBytes: Math.min(MAX_BATCH_BYTES, Math.floor(fileBytes / BATCHES_PER_SEGMENT)),
      waitingBytes: options.maxWaitingBytes ?? DEFAULT_WAITING_BYTES,
    };
    this.#queue = new BatchQueue(limits, syncs, { hurry: () => this.#commit.hurry(), askForSync: () => this.#commit.askForSync() });
    this.#spares = new SpareSegments(fs, dir, fileBytes, clock, {
      onRoom: () => this.#onRoom(),
      onStateChange: (state, cause) => {
        options.onStateChange(state, cause);
        this.#commit.schedule(); // a flush refuses what waits and finds no room
      },
      onFailure: (error) => this.#commit.fail(unavailable('The next segment cannot be prepared', error)),
    });
    const { boot, epochFloor } = this;
    this.#chain = new SegmentChain(
      fs,
      dir,
      folder,
      { boot, epochFloor },
      result.segments,
      (segment) => this.#announce(segment),
      options.newSalt,
    );
    this.#allocator = new SegmentAllocator(this.#chain, this.#spares, () => options.preamble());
    this.#commit = new GroupCommit(
      {
        queue: this.#queue,
        chain: this.#chain,
        allocator: this.#allocator,
        times: this.#times,
        clock,
        syncs,
        mayGoOn: () => this.#checkFolder(),
        onFailure: (error) => this.#onFailure(error),
        onFlushed: () => {
          this.options.onFlushed?.();
          this.prepareAhead();
          this.#timers.flushed();
        },
      },
      result.nextRecord - 1,
    );
    this.#timers = new LogTimers({
      clock,
      fsync,
      queue: this.#queue,
      allocator: this.#allocator,
      commit: this.#commit,
      watchFolder: () => (this.#watching = this.#watchFolder()),
    });
  }

  /**
   * Takes all records of one call, each ended by a line feed, as one text or several; they come to stand in one batch. Throws at once
   * `storage_full` and `storage_busy` (`enqueue` only), `storage_unavailable`, `not_open`, `invalid_argument`; what it has taken is refused
   * later only when the log fails or is closed first, or, `enqueue` only, when the disk falls full before its turn (`storage_full`).
   *
   * @param bytes the length of all of them in UTF-8, where the caller knows it; each text must then be one whole record, for none is looked at
   */
  append(records: string | readonly string[], reserve: Reserve = 'settle', bytes?: number): WriteReceipt {
    this.assertTakes(reserve);
    const batch = this.#queue.append(typeof records === 'string' ? [records] : records, reserve, bytes);
    this.#last.set(reserve, batch);
    this.#timers.appended();
    this.#commit.schedule();
    return batch;
  }

  /** Throws what `append` would throw for a record of no size. */
  assertTakes(reserve: Reserve): void {
    const refusal = this.#refusal(reserve);
    if (refusal) throw refusal;
  }

  takes(reserve: Reserve): boolean {
    return this.#refusal(reserve) === undefined;
  }

  /** Nothing is outstanding: `barrier` would resolve at once. */
  get isDurable(): boolean {
    if (this.#failure !== undefined) return false;
    for (const batch of this.#last.values()) if (batch.isOutstanding) return false;
    return true;
  }

  /** Resolves when everything appended so far, what was refused excepted, is durable in the declared class. Rejects when the log fails. */
  async barrier(): Promise<void> {
    this.#assertWorks();
    await Promise.all(Array.from(this.#last.values(), durableOrRefused));
  }

  /**
   * Removes the oldest segment, never the current one. First makes durable, in every mode, that it may be gone, and with it all that the
   * compactor appended and all that was written before. When it resolves the name is gone for good.
   */
  async removeOldest(segment: number): Promise<void> {
    this.#assertWorks();
    if (segment !== this.#chain.oldest || segment === this.#chain.current.segment || segment === this.#removing) {
      throw new OrchdError('invalid_argument', `Segment ${segment} is not the oldest one, still written, or being removed.`);
    }
    this.#removing = segment;
    const removal = this.#remove(segment);
    this.#removal = removal.catch(() => undefined);
    await removal;
  }

  /**
   * Makes up for spares that were taken: at once, but not beside a segment that is about to go, so that the folder never takes up both.
   * Where that one stays long, when three quarters of the current segment are used, well before the next one has to begin.
   */
  prepareAhead(): void {
    if (!this.#spares.areMissing || this.#phase !== 'open') return;
    const { offset, fileBytes } = this.#chain.current;
    const isNeededSoon = offset + this.#queue.bytes > 0.75 * fileBytes;
    if (isNeededSoon || !this.options.isCompacting?.()) void this.#spares.fill();
  }

  extent(): LogExtent {
    const { segment, offset } = this.#chain.current;
    return {
      state: this.state,
      bytes: this.#chain.usedBytes,
      openingBytes: this.#allocator.openingBytes * this.#chain.count,
      oldestSegment: this.#chain.oldest,
      currentSegment: segment,
      currentOffset: offset,
    };
  }

  get lastSyncMs(): number {
    return this.#times.lastMs;
  }

  stats(): LogStats {
    const { p50Ms, p99Ms } = this.#times.percentiles();
    const { current, usedBytes } = this.#chain;
    return {
      ...this.extent(),
      segments: this.#chain.count,
      diskBytes: usedBytes + current.fileBytes - current.offset + this.#spares.bytes,
      waitingBytes: this.#queue.bytes,
      lastFsyncMs: this.#times.lastMs,
      fsyncP50Ms: p50Ms,
      fsyncP99Ms: p99Ms,
    };
  }

  /** For how long the disk has owed an answer, ms. */
  get owedForMs(): number {
    return this.#commit.owedForMs;
  }

  get state(): LogState {
    return this.#failure ? 'failed' : this.#spares.state;
  }

  /**
   * Writes and syncs all that waits and has room, in every mode, and lets the folder go. What has no room is refused (`storage_full`).
   * Rejects with `storage_unavailable`, the folder let go all the same, when the log fails on the way.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const wasOpen = this.#phase === 'open';
    const hadFailed = this.#failure !== undefined;
    this.#phase = 'closed';
    if (wasOpen) await this.#drain();
    await this.#removal;
    this.#timers.stop();
    await this.#commit.ended();
    await this.#watching;
    try {
      await this.#spares.close();
      await this.#chain.close();
    } finally {
      await this.opened.release(this.#failure !== undefined);
    }
    if (wasOpen && !hadFailed) this.#assertWorks();
  }

  async #begin(): Promise<void> {
    const { clock, warn } = this.options;
    await this.#spares.adopt(this.opened.contents.spares);
    await this.#allocator.beginBoot(this.opened.result.nextRecord);
    const { file, offset } = this.#chain.current;
    await probeSyncs(file, offset, this.#times, clock, warn).catch((error: unknown) => {
      if (!passes(error)) throw error;
    });
    await this.#spares.fill();
    this.#assertWorks();
    this.#phase = 'open';
    this.#timers.start();
  }

  async #announce(segment: number): Promise<void> {
    const { boot } = this;
    try {
      await this.opened.lock.announce({ boot, segment });
    } catch (error) {
      if (!passes(error)) throw error;
      // The lock itself holds; only what LOCK can prove, to other processes and to the next opening, is less.
      this.options.warn('The number of the segment could not be written into LOCK.', { boot, segment, cause: String(error) });
    }
  }

  #refusal(reserve: Reserve): OrchdError | undefined {
    if (this.#failure) return this.#failure;
    if (this.#phase !== 'open') return new OrchdError('not_open', 'The log is not open.');
    if (reserve !== 'enqueue') return undefined;
    if (this.#spares.state === 'full') return new OrchdError('storage_full', 'The disk is full.');
    return this.#queue.isFull ? new OrchdError('storage_busy', `${this.#queue.bytes} bytes are waiting for the disk.`) : undefined;
  }

  #assertWorks(): void {
    if (this.#failure) throw this.#failure;
  }

  async #remove(segment: number): Promise<void> {
    const cleaned = this.#appendOwn(BatchKind.cleaned, `${segment}\n`);
    this.#last.set('compactor', cleaned);
    await cleaned.written();
    await this.#commit.syncAll();
    try {
      await this.#chain.unlink(segment);
    } catch (error) {
      this.#commit.fail(unavailable(`Segment ${segment} cannot be removed`, error));
    }
    this.#assertWorks();
    if (this.#spares.state === 'full') void this.#spares.fill();
  }

  async #drain(): Promise<void> {
    await this.#commit.rest();
    // What waits for a spare that is being prepared still gets it.
    while (this.#queue.first && this.state === 'open') {
      await this.#spares.fill();
      await this.#commit.rest();
    }
    for (const batch of this.#queue.takeAll())
      batch.nowFailed(new OrchdError('storage_full', 'The log was closed while the disk was full.'));
    this.#timers.mark();
    await this.#commit.rest();
    // A failure has been told to all that waited; `close` rejects with it.
    await this.#commit.syncAll().catch(() => undefined);
  }

  #appendOwn(kind: BatchKind, text: string): PendingBatch {
    const batch = this.#queue.appendOwn(kind, text);
    this.#commit.schedule();
    return batch;
  }

  #onRoom(): void {
    this.#allocator.unblock();
    this.#commit.schedule();
  }

  async #watchFolder(): Promise<void> {
    await this.#checkFolder().catch((error: unknown) => this.#commit.fail(unavailable('The folder is lost', error)));
  }

  /** Rejects when what is written here would not be found by the next opening. */
  async #checkFolder(): Promise<void> {
    await this.opened.lock.assertHeldBy(this.boot);
    await this.#chain.assertReachable();
  }

  #onFailure(error: OrchdError): void {
    this.#failure = error;
    this.#timers.stop();
    this.#spares.halt();
    // An opening that fails rejects instead.
    if (this.#phase !== 'opening') this.options.onStateChange('failed', error);
  }
}

async function durableOrRefused(batch: PendingBatch): Promise<void> {
  if (!batch.isOutstanding) return;
  await batch.durable().catch((error: unknown) => {
    if (batch.mustBeKept || !hasCode(error, 'storage_full')) throw error;
  });
}

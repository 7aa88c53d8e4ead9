import type { Clock } from '../../../../runtime/clock.js';
import { OrchdError } from '../../../../contract/errors.js';
import { clearImmediate, setImmediate } from '../../../../runtime/real-time.js';
import { batchBytes, BatchKind, FRAME_BYTES } from '../segments/batch-codec.js';
import { isTransient, unavailable } from '../recovery/damage.js';
import type { SegmentAllocator, ShortWrite } from '../segments/segment-allocator.js';
import type { SegmentChain } from '../segments/segment-chain.js';
import type { SyncTimes } from './sync-times.js';
import { defer, type Deferred, type PendingBatch } from './pending-batch.js';
import { countLines, type BatchQueue } from './batch-queue.js';

/** While the disk is slower than this, blocking writes are not used. */
const SLOW_MS = 5;
/** The largest write, unless a single batch is larger. */
const FLUSH_BYTES = 2 * 2 ** 20;

/** A write of up to NOW_BYTES is a blocking one, provided that the previous blocking write took at most NOW_MS. */
const NOW_BYTES = 64 * 1024;
const NOW_MS = 1;
/** With `interval`, a blocking write that took over SLOW_MS rules out others for this many times its duration. */
const PAUSE_FACTOR = 100;

export interface GroupCommitParts {
  queue: BatchQueue;
  chain: SegmentChain;
  allocator: SegmentAllocator;
  times: SyncTimes;
  clock: Clock;
  /** Unless this is `always`, a batch counts as durable once it is written, and no caller waits for a sync. */
  fsync: 'always' | 'interval' | 'never';
  /** Rejects if this process must not start another segment. */
  assertOwnsDirectory(): Promise<void>;
  onFailure(error: OrchdError): void;
  onFlushed(): void;
}

/**
 * The only writer of the log. A flush writes all waiting batches at once, and then starts a sync if a caller asked for one. Meanwhile, new
 * appends collect for the next flush. There is no timer, and at most one write and one sync are in flight.
 *
 * A flush normally waits for the running sync, because more frequent writes would only add cost. The exception is a caller that waits for
 * the write alone, such as a claim whose worker is idle.
 *
 * Invariant: a sync acknowledges only batches whose write finished before the sync started.
 */
export class GroupCommit {
  #state: 'idle' | 'scheduled' | 'flushing' | 'failed' = 'idle';
  /** Batches whose write has not finished. */
  #inFlight: PendingBatch[] = [];
  /** Batches that are written, but not covered by a sync that has started. */
  #unsynced: PendingBatch[] = [];
  /** Batches that the running sync covers. */
  #inSync: PendingBatch[] = [];
  #syncing: Promise<void> | undefined;
  #syncAsked = false;
  #syncWaiters: Deferred[] = [];
  #restWaiters: Deferred[] = [];
  #flushing: Promise<void> = Promise.resolve();
  #turnEnd: NodeJS.Immediate | undefined;
  #lastWritten: number;
  #lastSynced: number;
  /** Whether the last write was fast. The time of an asynchronous write includes the round trip through the thread pool. */
  #writesAreQuick = true;
  #mayBlockFromMs = -Infinity;
  #syncStartedMs = 0;
  /** When the pending asynchronous write or segment switch started, or Infinity if there is none. */
  #writeStartedMs = Infinity;
  readonly #buffer = Buffer.allocUnsafeSlow(FLUSH_BYTES);

  constructor(
    private readonly parts: GroupCommitParts,
    lastRecord: number,
  ) {
    this.#lastWritten = lastRecord;
    this.#lastSynced = lastRecord;
  }

  /** True if this boot has written nothing since its last sync point, or nothing at all. */
  endsWithSyncPoint = true;

  /** True if no write or sync is in flight. */
  get isResting(): boolean {
    return this.#state === 'idle' && this.#syncing === undefined;
  }

  get allSynced(): boolean {
    return this.#lastSynced === this.#lastWritten;
  }

  /** How long the oldest pending disk operation has been running, in ms. */
  get stalledForMs(): number {
    const startedMs = Math.min(this.#syncing === undefined ? Infinity : this.#syncStartedMs, this.#writeStartedMs);
    return Math.max(0, this.parts.clock.monoMs() - startedMs);
  }

  /** Schedules a flush, so that everything appended in this turn of the event loop is written together. */
  schedule(): void {
    if (this.#state !== 'idle') return;
    this.#state = 'scheduled';
    this.#turnEnd = setImmediate(this.#begin);
  }

  /** Flushes in a microtask instead of at the end of the turn, except with `interval`, where a loop of calls would then never yield. */
  hurry(): void {
    this.schedule();
    if (this.#turnEnd === undefined || this.parts.fsync === 'interval') return;
    clearImmediate(this.#turnEnd);
    this.#turnEnd = undefined;
    void Promise.resolve().then(this.#begin); // Fake timers would block `queueMicrotask`.
  }

  readonly #begin = (): void => {
    this.#turnEnd = undefined;
    this.#flushing = this.#flush();
  };

  askForSync(): void {
    this.#syncAsked = true;
    this.schedule();
  }

  /** Resolves when everything written before the call is synced, in every fsync mode. */
  async syncAll(): Promise<void> {
    if (this.#state === 'failed') throw new OrchdError('storage_unavailable', 'The log has failed.');
    if (this.allSynced && this.#inFlight.length === 0) return;
    const waiter = defer();
    this.#syncWaiters.push(waiter);
    this.askForSync();
    await waiter.promise;
  }

  /** Resolves when nothing is in flight and no waiting batch fits on the disk. */
  async rest(): Promise<void> {
    if (this.#state === 'failed' || (this.isResting && !this.#hasWork())) return;
    const waiter = defer();
    this.#restWaiters.push(waiter);
    this.schedule();
    await waiter.promise;
  }

  /** Resolves when no write or sync is in flight, even after a failure. A file must not be closed before then. */
  async ended(): Promise<void> {
    await this.#flushing;
    await this.#syncing;
  }

  /** Stops all writes and syncs for good. Batches in flight may or may not be on disk. Waiting batches certainly are not. */
  fail(error: OrchdError): void {
    if (this.#state === 'failed') return;
    this.#state = 'failed';
    const unknown = new OrchdError('outcome_unknown', `The record may or may not be on disk: ${error.message}`, { cause: error });
    for (const batch of this.#inSync.concat(this.#unsynced, this.#inFlight)) batch.nowFailed(unknown);
    for (const batch of this.parts.queue.takeAll()) batch.nowFailed(error);
    for (const waiter of this.#syncWaiters) waiter.reject(error);
    for (const waiter of this.#restWaiters) waiter.resolve();
    this.#inSync = this.#unsynced = this.#inFlight = [];
    this.parts.onFailure(error);
  }

  async #flush(): Promise<void> {
    // A sync may have failed since this flush was scheduled. Another write would wrongly prove that the lost data is on disk.
    if (this.#hasFailed()) return;
    this.#state = 'flushing';
    try {
      const first = this.#nextToWrite();
      if (first && (this.#fitsNow(first) || (await this.#makeRoomFor(first)))) await this.#write(first);
      if (this.#mustSync()) this.#beginSync();
    } catch (error) {
      this.fail(unavailable('The log cannot be written', error));
    }
    if (this.#hasFailed()) return;
    if (this.parts.allocator.isFull) this.#rejectEnqueues();
    this.#state = 'idle';
    this.#afterFlush();
  }

  /** Schedules the next flush, or notifies the callers of `rest`. */
  #afterFlush(): void {
    if (this.#hasWork()) this.schedule();
    else if (this.isResting) for (const waiter of this.#restWaiters.splice(0)) waiter.resolve();
    this.parts.onFlushed();
  }

  /** Checks whether the batch can be written without a sync or a new segment first. */
  #fitsNow(batch: PendingBatch): boolean {
    return (batch.kind !== BatchKind.syncPoint || this.allSynced) && this.parts.allocator.fitsHere(batch, 0);
  }

  /** Resolves with false if no segment can take the batch now. */
  async #makeRoomFor(batch: PendingBatch): Promise<boolean> {
    // Both a sync point and the header of the next segment prove that everything before them is synced.
    await this.#syncNow();
    // This is a loop because a waiting batch keeps accepting records, and may have grown in the meantime.
    while (!this.parts.allocator.fitsHere(batch, 0)) if (!(await this.#beginSegmentFor(batch))) return false;
    return true;
  }

  async #beginSegmentFor(batch: PendingBatch): Promise<boolean> {
    this.#writeStartedMs = this.parts.clock.monoMs();
    try {
      await this.parts.assertOwnsDirectory();
      if (this.#hasFailed()) return false;
      return (await this.parts.allocator.begin(batch, this.#lastWritten + 1)) && !this.#hasFailed();
    } finally {
      this.#writeStartedMs = Infinity;
    }
  }

  /** A full disk rejects enqueues instead of making them wait. Never call this between allocating space for a batch and writing it. */
  #rejectEnqueues(): void {
    const { queue, allocator } = this.parts;
    for (const batch of queue.enqueuesWithout(allocator.hasRoom)) {
      queue.remove(batch);
      batch.nowFailed(new OrchdError('storage_full', `There is no space for an append of ${batch.bodyBytes} bytes.`));
    }
  }

  /** Writes the batch in a single write, together with the following batches that fit. */
  async #write(first: PendingBatch): Promise<void> {
    if (this.#hasFailed()) return;
    const { chain, queue, allocator } = this.parts;
    const { current } = chain;
    const opening = allocator.takeOpening();
    const needed = first.bytes + batchBytes(opening.bytes);
    const buffer = needed <= this.#buffer.length ? this.#buffer : Buffer.allocUnsafeSlow(needed);
    let last = this.#lastWritten;
    let end = 0;
    const encode = (kind: BatchKind, count: number, body: readonly string[], bytes: number) => {
      end = current.codec.encode(buffer, end, { kind, first: last + 1, count, durable: this.#lastSynced }, body, bytes);
      last += count;
    };
    if (opening.bytes > 0) encode(BatchKind.records, countLines(opening.text), [opening.text], opening.bytes);
    for (let batch: PendingBatch | undefined = first; batch;) {
      queue.remove(batch);
      this.#inFlight.push(batch);
      batch.bodyAt = current.offset + end + FRAME_BYTES;
      encode(batch.kind, batch.count, batch.body, batch.bodyBytes);
      const next: PendingBatch | undefined = queue.first;
      batch = next && end + next.bytes <= buffer.length && allocator.fitsHere(next, end) ? next : undefined;
    }
    const short = await this.#put(buffer, end);
    if (this.#hasFailed()) return;
    if (short) {
      await allocator.findSpace(first, opening, short);
      queue.putBack(this.#inFlight.splice(0));
      return;
    }
    current.offset += end;
    this.#lastWritten = last;
    this.#settleWritten(current.segment);
  }

  /**
   * Appends the first `bytes` of the buffer to the current segment. Small writes are blocking, because the page cache accepts them in
   * microseconds and the thread pool would add latency. This is done only if the log syncs regularly, which keeps the kernel from throttling
   * writes because of dirty pages. See ADR 0008.
   */
  async #put(buffer: Buffer, bytes: number): Promise<ShortWrite | undefined> {
    const { chain, clock } = this.parts;
    const { file, offset } = chain.current;
    const now = bytes <= NOW_BYTES && this.#writesAreQuick && this.#isFastDisk;
    const start = clock.monoMs();
    let done = 0;
    if (!now) this.#writeStartedMs = start;
    try {
      while (done < bytes) {
        const rest = done === 0 ? buffer : buffer.subarray(done);
        const count = now ? file.writeNow(rest, bytes - done, offset + done) : await file.write(rest, bytes - done, offset + done);
        if (count === 0) throw new Error(`only ${done} of ${bytes} bytes were written`);
        done += count;
      }
    } catch (error) {
      if (!isTransient(error)) throw error;
      return { cause: error, done };
    } finally {
      this.#writeStartedMs = Infinity;
      const tookMs = clock.monoMs() - start;
      this.#writesAreQuick = tookMs <= (now ? NOW_MS : SLOW_MS);
      if (now && tookMs > SLOW_MS) this.#mayBlockFromMs = start + tookMs * (1 + PAUSE_FACTOR);
    }
    return undefined;
  }

  /** The running sync counts too, so that a stalled disk does not block the event loop. */
  get #isFastDisk(): boolean {
    const { fsync, times, clock } = this.parts;
    if (fsync === 'never' || times.lowestMs > SLOW_MS) return false;
    // No caller waits for a sync with `interval`, so writes would keep meeting a disk that is busy or throttled.
    if (fsync === 'interval') return this.#syncing === undefined && clock.monoMs() >= this.#mayBlockFromMs;
    return this.#syncing === undefined || clock.monoMs() - this.#syncStartedMs <= SLOW_MS;
  }

  #settleWritten(segment: number): void {
    this.endsWithSyncPoint = this.#inFlight.at(-1)?.kind === BatchKind.syncPoint;
    for (const batch of this.#inFlight) {
      batch.nowWritten(segment);
      if (batch.wantsSync) this.#syncAsked = true;
    }
    if (this.parts.fsync === 'always') this.#unsynced.push(...this.#inFlight);
    this.#inFlight = [];
  }

  /** Resolves when everything written is synced. It runs as part of a flush, so nothing is written in the meantime. */
  async #syncNow(): Promise<void> {
    await this.#syncing;
    if (this.allSynced || this.#hasFailed()) return;
    this.#beginSync();
    await this.#syncing;
  }

  /** This is safe during a write, because the sync covers only what was written before it started. */
  #beginSync(): void {
    this.#syncing = this.#sync()
      .catch((error: unknown) => this.fail(unavailable('The log cannot be synced', error)))
      .finally(() => {
        this.#syncing = undefined;
        // A flush that is scheduled or running checks for more work itself.
        if (this.#state === 'idle') this.#afterFlush();
      });
  }

  async #sync(): Promise<void> {
    const upTo = this.#lastWritten;
    const waiters = this.#syncWaiters.length;
    this.#inSync = this.#unsynced;
    this.#unsynced = [];
    this.#syncAsked = false;
    this.#syncStartedMs = this.parts.clock.monoMs();
    await this.parts.chain.current.file.sync();
    if (this.#hasFailed()) return;
    this.parts.times.add(this.parts.clock.monoMs() - this.#syncStartedMs);
    const durable = this.#inSync;
    this.#inSync = [];
    this.#lastSynced = upTo;
    for (const batch of durable) batch.nowDurable();
    for (const waiter of this.#syncWaiters.splice(0, waiters)) waiter.resolve();
  }

  #mustSync(): boolean {
    if (this.#syncing !== undefined || this.#hasFailed()) return false;
    if (!this.allSynced) return this.#syncAsked;
    this.#syncAsked = false;
    for (const waiter of this.#syncWaiters.splice(0)) waiter.resolve();
    return false;
  }

  /** During a sync, batches are written only if a caller is waiting for a write. */
  #nextToWrite(): PendingBatch | undefined {
    const { queue, allocator } = this.parts;
    return this.#syncing === undefined || queue.wantsWrite ? queue.next(allocator.hasRoom) : undefined;
  }

  #hasWork(): boolean {
    return (this.#syncAsked && this.#syncing === undefined) || this.#nextToWrite() !== undefined;
  }

  #hasFailed(): boolean {
    return this.#state === 'failed';
  }
}

import { batchBytes, BatchKind } from './batch-codec.js';
import { lacksSpace, isTransient } from '../recovery/damage.js';
import { SMALLEST_LOWERED_BYTES } from '../recovery/opening.js';
import type { PendingBatch } from '../write/pending-batch.js';
import type { SegmentChain } from './segment-chain.js';
import { HEADER_BYTES } from './segment-header.js';
import type { Spare, SpareSegments } from './spare-segments.js';

/** The first records of a segment, and their length in UTF-8. */
interface Opening {
  text: string;
  bytes: number;
}

/** A write that ran out of space after `done` bytes. */
export interface ShortWrite {
  cause: unknown;
  done: number;
}

const NOTHING: Opening = { text: '', bytes: 0 };

/** Decides whether the next batch goes into the current segment, goes into a new one, or has to wait for space. */
export class SegmentAllocator {
  /** The first records of the current segment, until they are taken for writing. */
  #opening = NOTHING;
  /** The size of the latest segment's first records, as an estimate for the next segment. */
  #openingBytes = 0;
  /** Batches that ran out of space. They are retried when space may be available. */
  readonly #blocked = new Set<PendingBatch>();

  constructor(
    private readonly chain: SegmentChain,
    private readonly spares: SpareSegments,
    private readonly preamble: () => string,
  ) {}

  readonly hasRoom = (batch: PendingBatch): boolean => {
    if (this.#blocked.has(batch) || (this.isFull && this.spares.copiesOnWrite && !batch.mustBeKept)) return false;
    if (this.fitsHere(batch, 0)) return true;
    return batch.kind !== BatchKind.syncPoint && (this.#isOversize(batch) || this.spares.has(batch.forCompactor));
  };

  /** Checks whether the batch fits into the current segment after `taken` bytes that are about to be written. */
  fitsHere(batch: PendingBatch, taken: number): boolean {
    return this.#hasSpaceHere(taken + batch.bytes, batch.forCompactor);
  }

  /** The approximate size of the first records of a segment. */
  get openingBytes(): number {
    return spaceOf(this.#openingBytes);
  }

  get isFull(): boolean {
    return this.spares.state === 'full';
  }

  fitsSyncPoint(): boolean {
    return this.#hasSpaceHere(batchBytes(0), false);
  }

  /** Returns the first records of the current segment, only once. */
  takeOpening(): Opening {
    const opening = this.#opening;
    this.#opening = NOTHING;
    return opening;
  }

  /**
   * Starts a segment for the batch. Resolves with false if the disk is full. For a batch that is larger than a segment, this can happen
   * even if spares are left.
   */
  async begin(batch: PendingBatch, firstRecord: number): Promise<boolean> {
    const opening = this.#makeOpening();
    let spare: Spare | undefined;
    let codec;
    try {
      const found = (spare = await this.#spareFor(HEADER_BYTES + spaceOf(opening.bytes) + batch.bytes));
      // The compactor may also delete the second-to-last spare if its space is needed for a header.
      codec = await this.spares.withSpace(() => this.chain.claim(found, firstRecord), batch.forCompactor ? 1 : Infinity);
    } catch (error) {
      if (spare) this.spares.giveBack(spare);
      if (!isTransient(error)) throw error;
      this.spares.nowFull(error);
      this.#blocked.add(batch);
      return false;
    }
    await this.chain.begin(spare, codec, batch.forCompactor && this.spares.count === 0);
    this.#opening = opening;
    this.unblock();
    return true;
  }

  /** Starts the first segment of this boot, before any batch is waiting. Rejects with the system's error. */
  async beginBoot(firstRecord: number): Promise<void> {
    const opening = this.#makeOpening();
    const spare = await this.#spareFor(HEADER_BYTES + spaceOf(opening.bytes)).catch((error: unknown) =>
      this.#shorterSpare(this.spares.fileBytes >> 1, error),
    );
    await this.chain.begin(spare, await this.spares.withSpace(() => this.chain.claim(spare, firstRecord)), false);
    this.#opening = opening;
  }

  /**
   * Handles a write that ran out of space although the segment was preallocated, which means that the disk is copy-on-write (btrfs, ZFS).
   * Deleting a spare frees space there, so this is done for batches that would be allowed to use that spare. When it resolves, no part of
   * the write remains in the segment.
   *
   * @param opening The first records of the segment, if the write included them.
   */
  async findSpace(batch: PendingBatch, opening: Opening, { cause, done }: ShortWrite): Promise<void> {
    const { spares } = this;
    this.#opening = opening;
    spares.copiesOnWrite = true;
    spares.nowFull(cause);
    const before = spares.count;
    if (done > 0) await spares.withSpace(() => this.chain.cutCurrent());
    // An enqueue is rejected instead, so no spare is deleted for it.
    const hasFreedSpace = spares.count < before || (batch.mustBeKept && spares.has(batch.forCompactor) && (await spares.giveUpOne()));
    if (!hasFreedSpace) this.#blocked.add(batch);
  }

  /** Allows blocked batches to be retried, because there may be space now. */
  unblock(): void {
    this.#blocked.clear();
  }

  #hasSpaceHere(bytes: number, forCompactor: boolean): boolean {
    const { offset, fileBytes, compactorOnly } = this.chain.current;
    if (compactorOnly && !forCompactor && this.isFull) return false;
    return offset + spaceOf(this.#opening.bytes) + bytes <= fileBytes;
  }

  #isOversize(batch: PendingBatch): boolean {
    return HEADER_BYTES + spaceOf(this.#openingBytes) + batch.bytes > this.spares.fileBytes;
  }

  #makeOpening(): Opening {
    const text = this.preamble();
    this.#openingBytes = Buffer.byteLength(text);
    return { text, bytes: this.#openingBytes };
  }

  async #spareFor(bytes: number): Promise<Spare> {
    const spare = bytes <= this.spares.fileBytes ? this.spares.take() : undefined;
    if (spare && spare.fileBytes >= bytes) return spare;
    if (spare) this.spares.giveBack(spare);
    return this.spares.prepare(Math.max(bytes, this.spares.fileBytes));
  }

  /** A short segment is better than none, because a log that cannot be opened cannot free space either. */
  async #shorterSpare(fileBytes: number, cause: unknown): Promise<Spare> {
    if (!lacksSpace(cause) || fileBytes < SMALLEST_LOWERED_BYTES) throw cause;
    return this.spares.prepare(fileBytes).catch((error: unknown) => this.#shorterSpare(fileBytes >> 1, error));
  }
}

function spaceOf(openingBytes: number): number {
  return openingBytes === 0 ? 0 : batchBytes(openingBytes);
}

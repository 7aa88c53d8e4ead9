import path from 'node:path';
import { hasCode } from '../../../../contract/errors.js';
import { setImmediate } from '../../../../runtime/real-time.js';
import { BatchKind, type DecodedBatch } from '../segments/batch-codec.js';
import { LogDamagedError, unavailable } from './damage.js';
import { segmentName } from '../segments/file-names.js';
import type { FileSystem } from '../disk/file-system.js';
import { HEADER_BYTES } from '../segments/segment-header.js';
import { readAhead, readHeader, type SegmentImage } from '../segments/segment-reader.js';

/** The location of a batch's records in the content of its segment. The buffer is reused for a later segment. */
export interface ReplayedBody {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

export interface Replay {
  /** Receives the records of one batch, in log order and without line feeds. If it throws, opening fails. */
  records(lines: string[], segment: number, body: ReplayedBody): void | Promise<void>;
  progress?(doneBytes: number, totalBytes: number): void;
}

export interface SegmentExtent {
  segment: number;
  /** The offset at which its batches end. */
  usedBytes: number;
  fileBytes: number;
}

export interface TornTail {
  segment: number;
  offset: number;
  /** The damaged bytes, without trailing zeroes. */
  bytes: Buffer;
  validBatchesDropped: number;
}

/** What recovery found in a usable directory. Nothing has been changed yet; `repair.ts` makes the changes. */
export interface RecoveryResult {
  /** The segments that are kept, in ascending order. */
  segments: SegmentExtent[];
  nextRecord: number;
  boot: number;
  epochFloor: number;
  /** The last segment that compaction may have removed. */
  cleaned: number;
  torn?: TornTail;
  /** A segment whose creation was interrupted, and which must be deleted. */
  cutShort?: number;
  /** The batches above the highest `durable`, which must be written again. */
  unproven?: { segment: number; offset: number; bytes: Buffer };
}

/** How long a replay may block the event loop at a time. */
const SLICE_MS = 10;

/**
 * Reads the segments in order, replays every intact batch, and classifies damage according to the table in FORMAT.md. Rejects with
 * `storage_damaged`, or with `storage_unavailable` after a read error. The caller must then discard what was replayed.
 */
export class Recovery {
  readonly #result: RecoveryResult = { segments: [], nextRecord: 1, boot: 0, epochFloor: 0, cleaned: 0 };
  /** The highest record that is proven to have been synced. */
  #durable = 0;
  /** The batches of the current segment that are not proven to have been synced, oldest first. */
  #unproven: { offset: number; last: number }[] = [];
  #doneBytes = 0;
  #totalBytes = 0;
  #sliceEnd = performance.now() + SLICE_MS;

  constructor(
    private readonly fs: FileSystem,
    private readonly folder: string,
    private readonly replay: Replay,
  ) {}

  async run(segments: number[]): Promise<RecoveryResult> {
    const afterGap = segments.find((segment, i) => segment !== segments[0]! + i);
    if (afterGap !== undefined) this.#fail(afterGap, 0, `the previous segment, ${segmentName(afterGap - 1)}, is missing`);
    for (const segment of segments) this.#totalBytes += await this.#fileBytes(segment);
    const oldest = segments[0] ?? 1;
    for await (const image of readAhead(this.fs, this.folder, segments)) {
      const { segment } = image;
      if (!this.#acceptHeader(image, segment === oldest, segment === segments.at(-1))) break;
      const end = await this.#readBatches(image);
      if (image.endOfContent(end) > end) await this.#classifyDamage(image, end, segments[segments.indexOf(segment) + 1]);
      this.#result.segments.push({ segment, usedBytes: end, fileBytes: image.fileBytes });
      const offset = this.#unproven[0]?.offset;
      this.#result.unproven = offset === undefined ? undefined : { segment, offset, bytes: image.bytes.subarray(offset, end) };
      await this.#yield(image.fileBytes);
    }
    if (oldest > this.#result.cleaned + 1) {
      this.#fail(oldest, 0, `the log should start with segment ${this.#result.cleaned + 1}, so older segments are missing`);
    }
    return this.#result;
  }

  /** Returns false if the creation of the segment was interrupted. */
  #acceptHeader(image: SegmentImage, oldest: boolean, newest: boolean): boolean {
    const { header, segment } = image;
    const result = this.#result;
    if (header === 'unknown') this.#fail(segment, 0, 'the segment has an unknown format: a newer orchd may have written it');
    if (header === 'bad') {
      // A header is synced before anything follows it. If something does follow, the header was once intact.
      if (!newest || image.endOfContent() > HEADER_BYTES) this.#fail(segment, 0, 'the header is damaged');
      result.cutShort = segment;
      return false;
    }
    if (header.segment !== segment) this.#fail(segment, 0, `the header belongs to segment ${header.segment}`);
    if (oldest) result.nextRecord = header.firstRecord;
    if (header.firstRecord !== result.nextRecord) {
      this.#fail(segment, 0, `record ${result.nextRecord} must come next, but the segment starts with ${header.firstRecord}`);
    }
    if (header.boot < result.boot || header.epochFloor < result.epochFloor) {
      this.#fail(segment, 0, 'the segment is older than the one before it: files of two logs are mixed up');
    }
    result.boot = header.boot;
    result.epochFloor = header.epochFloor;
    // The header proves that all earlier segments were synced.
    this.#unproven = [];
    return true;
  }

  /** Returns the offset of the first byte that is not part of an intact batch. */
  async #readBatches(image: SegmentImage): Promise<number> {
    let at = HEADER_BYTES;
    for (let batch = image.batchAt(at); batch; batch = image.batchAt(at)) {
      const done = this.#take(image, batch, at);
      if (done) await done;
      at = batch.end;
      if (performance.now() >= this.#sliceEnd) await this.#yield(0, at);
    }
    return at;
  }

  #take(image: SegmentImage, batch: DecodedBatch, at: number): void | Promise<void> {
    const result = this.#result;
    if (batch.first !== result.nextRecord) {
      this.#fail(image.segment, at, `record ${result.nextRecord} must come next, but the batch starts with ${batch.first}`);
    }
    result.nextRecord = batch.first + batch.count;
    this.#durable = Math.max(this.#durable, batch.durable);
    this.#unproven.push({ offset: at, last: result.nextRecord - 1 });
    while ((this.#unproven[0]?.last ?? Infinity) <= this.#durable) this.#unproven.shift();

    if (batch.kind === BatchKind.records) return this.#replayBatch(image, batch, at);
    if (batch.kind === BatchKind.cleaned) result.cleaned = Math.max(result.cleaned, Number(image.linesOf(batch)[0]));
    else if (batch.kind !== BatchKind.syncPoint) {
      this.#fail(image.segment, at, `the batch is of kind ${batch.kind}: written by a newer orchd`);
    }
  }

  /** Adds the file and offset to the error if a record cannot be decoded. */
  #replayBatch(image: SegmentImage, batch: DecodedBatch, at: number): void | Promise<void> {
    const locate = (error: unknown): never => {
      if (hasCode(error, 'storage_damaged')) this.#fail(image.segment, at, error.message);
      throw error;
    };
    try {
      const body = { bytes: image.bytes, start: batch.bodyStart, end: batch.bodyEnd };
      return this.replay.records(image.linesOf(batch), image.segment, body)?.catch(locate);
    } catch (error) {
      locate(error);
    }
  }

  /** The damage is a torn write, unless something after it proves that the record was synced. In that case the log is corrupt. */
  async #classifyDamage(image: SegmentImage, offset: number, later: number | undefined): Promise<void> {
    const record = this.#result.nextRecord;
    let dropped = 0;
    for (const batch of image.batchesBehind(offset)) {
      if (batch.durable >= record) {
        this.#fail(image.segment, offset, `record ${record} is damaged: a later batch shows that it was synced`);
      }
      dropped++;
    }
    // A bad header proves nothing yet. `#acceptHeader` decides next whether it is damaged or was never completed.
    if (later !== undefined) {
      const header = await readHeader(this.fs, this.folder, later);
      const successor = segmentName(later);
      if (header !== 'bad') this.#fail(image.segment, offset, `record ${record} is damaged: ${successor} was created after it was synced`);
    }
    const bytes = image.bytes.subarray(offset, image.endOfContent(offset));
    this.#result.torn = { segment: image.segment, offset, bytes, validBatchesDropped: dropped };
  }

  async #fileBytes(segment: number): Promise<number> {
    const name = segmentName(segment);
    try {
      return (await this.fs.look(path.join(this.folder, name))).bytes;
    } catch (error) {
      throw unavailable(`Cannot read ${name}`, error);
    }
  }

  /** Yields to the event loop, so that a server in the same process keeps responding during the replay. */
  async #yield(doneBytes: number, inSegment = 0): Promise<void> {
    this.#doneBytes += doneBytes;
    this.replay.progress?.(this.#doneBytes + inSegment, this.#totalBytes);
    await new Promise(setImmediate);
    this.#sliceEnd = performance.now() + SLICE_MS;
  }

  #fail(segment: number, offset: number, reason: string): never {
    throw new LogDamagedError(this.folder, segmentName(segment), offset, reason);
  }
}

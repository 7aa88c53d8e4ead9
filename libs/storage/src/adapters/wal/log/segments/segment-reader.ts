import { isAscii } from 'node:buffer';
import path from 'node:path';
import { BatchCodec, align, ALIGNMENT, BATCH_MAGIC, type DecodedBatch } from './batch-codec.js';
import { unavailable } from '../recovery/damage.js';
import { segmentName } from './file-names.js';
import { withFile, type FileSystem, type OpenFile } from '../disk/file-system.js';
import { decodeHeader, HEADER_BYTES, saltOf, type SegmentHeader } from './segment-header.js';

/** Larger files are not read into memory. A segment needs at most MAX_BODY_BYTES for one call, plus its first records. */
export const MAX_FILE_BYTES = 2 ** 30;

/** Zeroes are skipped a page at a time, because most of a segment may be unwritten. */
const ZEROES = Buffer.alloc(4096);

/** V8 allocates fresh memory for every string above 128 KiB, which was measured to be 15 times slower. */
const PIECE_BYTES = 64 * 1024;
const LINE_FEED = 10;
/** Full segments differ slightly in size, so a buffer that is a little larger than one of them fits the others. */
const HEADROOM = 1.125;

/** The content of one segment file in memory. It decodes single batches, and `recovery.ts` checks their sequence. */
export class SegmentImage {
  readonly name: string;
  readonly header: SegmentHeader | 'bad' | 'unknown';
  readonly #codec: BatchCodec | undefined;

  constructor(
    readonly segment: number,
    /** Padded with zeroes to a multiple of 8. */
    readonly bytes: Buffer,
    readonly fileBytes: number,
  ) {
    this.name = segmentName(segment);
    this.header = decodeHeader(bytes);
    // The salt of a damaged header is worth trying, because the damage may be elsewhere.
    const salt = typeof this.header === 'string' ? saltOf(bytes) : this.header.salt;
    this.#codec = salt && new BatchCodec(salt);
  }

  /**
   * Rejects after a read error or if the file is too large to be a segment. Neither must be mistaken for the end of the log.
   *
   * @param used The bytes of an earlier image, whose memory is reused if it is large enough.
   */
  static async read(fs: FileSystem, folder: string, segment: number, used?: Buffer): Promise<SegmentImage> {
    return withSegment(fs, folder, segment, async (file) => {
      const size = await file.size();
      if (size > MAX_FILE_BYTES) throw new Error(`${size} bytes is too large for a segment`);
      const fits = used !== undefined && used.buffer.byteLength >= align(size);
      const bytes = Buffer.from(fits ? used.buffer : Buffer.allocUnsafeSlow(align(size * HEADROOM)).buffer, 0, align(size));
      const count = await file.read(bytes.subarray(0, size), 0);
      if (count !== size) throw new Error(`only ${count} of ${size} bytes could be read`);
      bytes.fill(0, size);
      return new SegmentImage(segment, bytes, size);
    });
  }

  batchAt(offset: number): DecodedBatch | undefined {
    return this.#codec?.decode(this.bytes, offset);
  }

  /** Yields every intact batch after an offset, skipping damaged bytes. */
  *batchesBehind(offset: number): Generator<DecodedBatch> {
    for (let at = align(offset); at < this.bytes.length;) {
      const batch = this.bytes[at] === BATCH_MAGIC ? this.batchAt(at) : undefined;
      if (batch) yield batch;
      at = batch ? batch.end : at + ALIGNMENT;
    }
  }

  /** Returns the offset after the last non-zero byte, but at least `from`. */
  endOfContent(from = HEADER_BYTES): number {
    let end = this.bytes.length;
    while (end - from >= ZEROES.length && this.bytes.subarray(end - ZEROES.length, end).equals(ZEROES)) end -= ZEROES.length;
    while (end > from && this.bytes[end - 1] === 0) end--;
    return Math.max(end, from);
  }

  /** Returns the records of a batch, without line feeds. */
  linesOf(batch: DecodedBatch): string[] {
    const body = this.bytes.subarray(batch.bodyStart, batch.bodyEnd - 1);
    // One wide character would double the size of every string that is cut from its piece, so such a batch is decoded line by line.
    const pieceBytes = isAscii(body) ? PIECE_BYTES : 0;
    const lines: string[] = [];
    for (let at = 0, end; at <= body.length; at = end + 1) {
      end = body.indexOf(LINE_FEED, at + pieceBytes);
      if (end === -1) end = body.length;
      for (const line of body.toString('utf8', at, end).split('\n')) lines.push(line);
    }
    return lines;
  }
}

/**
 * Yields the segments in order and reads one ahead, so that disk and CPU work in parallel. Buffers are reused, so an image is valid only
 * until the second segment after it is read. Allocating fresh memory was measured to cost a tenth of the replay time.
 */
export async function* readAhead(fs: FileSystem, folder: string, segments: readonly number[]): AsyncGenerator<SegmentImage> {
  let used: Buffer | undefined;
  const read = (index: number) => {
    const segment = segments[index];
    const image = segment === undefined ? undefined : SegmentImage.read(fs, folder, segment, used);
    // The error is reported if and when the promise is awaited.
    image?.catch(() => undefined);
    return image;
  };
  let next = read(0);
  try {
    for (let index = 1; next !== undefined; index++) {
      const image = await next;
      next = read(index);
      yield image;
      used = image.bytes;
    }
  } finally {
    await next?.catch(() => undefined);
  }
}

export async function readHeader(fs: FileSystem, folder: string, segment: number): Promise<SegmentHeader | 'bad' | 'unknown'> {
  return withSegment(fs, folder, segment, async (file) => {
    const block = Buffer.alloc(HEADER_BYTES);
    await file.read(block, 0);
    return decodeHeader(block);
  });
}

function withSegment<T>(fs: FileSystem, folder: string, segment: number, read: (file: OpenFile) => Promise<T>): Promise<T> {
  const name = segmentName(segment);
  return withFile(fs, path.join(folder, name), 'read', read).catch((error: unknown) => {
    throw unavailable(`Cannot read ${name}`, error);
  });
}

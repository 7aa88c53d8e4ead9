import { crc32 } from 'node:zlib';

/** The first byte of a batch. It never occurs in UTF-8, so appended text cannot be mistaken for a batch. */
export const BATCH_MAGIC = 0xfb;
export const FRAME_BYTES = 32;
export const ALIGNMENT = 8;
/** The most that one call may append. A larger length field is treated as damage, and no memory is allocated for it. */
export const MAX_BODY_BYTES = 256 * 2 ** 20;

const CRC_AT = 4;
const LENGTH_AT = 8;
const COUNT_AT = 12;
const FIRST_AT = 16;
const DURABLE_AT = 24;
const TWO_32 = 2 ** 32;
/** The high 32 bits of a safe integer are below this value. */
const HIGH_LIMIT = 2 ** 21;

export const BatchKind = { records: 1, syncPoint: 2, cleaned: 3 } as const;
export type BatchKind = (typeof BatchKind)[keyof typeof BatchKind];

export interface BatchFrame {
  /** The reader checks this against `BatchKind`. An intact batch of an unknown kind was written by a newer orchd. */
  kind: number;
  first: number;
  count: number;
  /** The highest record that was known to be synced when the batch was written. */
  durable: number;
}

export interface DecodedBatch extends BatchFrame {
  bodyStart: number;
  bodyEnd: number;
  /** The offset of the next batch. */
  end: number;
}

export function batchBytes(bodyBytes: number): number {
  return align(FRAME_BYTES + bodyBytes);
}

export function align(offset: number): number {
  return Math.ceil(offset / ALIGNMENT) * ALIGNMENT;
}

/** Encodes and checks the batches of one segment. The salt invalidates batches from other segments and from earlier uses of the file. */
export class BatchCodec {
  readonly #saltCrc: number;

  constructor(salt: Buffer) {
    this.#saltCrc = crc32(salt);
  }

  /** Writes a batch at offset `at`, a multiple of 8, and returns its end. `bodyBytes` must be the exact length of the body in UTF-8. */
  encode(into: Buffer, at: number, frame: BatchFrame, body: readonly string[], bodyBytes: number): number {
    const bodyStart = at + FRAME_BYTES;
    const end = align(bodyStart + bodyBytes);
    into[at] = BATCH_MAGIC;
    into[at + 1] = frame.kind;
    into[at + 2] = 0;
    into[at + 3] = 0;
    into.writeUInt32LE(bodyBytes, at + LENGTH_AT);
    into.writeUInt32LE(frame.count, at + COUNT_AT);
    writeInteger(into, frame.first, at + FIRST_AT);
    writeInteger(into, frame.durable, at + DURABLE_AT);
    let written = 0;
    for (const text of body) written += into.write(text, bodyStart + written, bodyBytes - written, 'utf8');
    if (written !== bodyBytes) throw new Error(`The body has ${written} bytes, but ${bodyBytes} were expected.`);
    into.fill(0, bodyStart + bodyBytes, end);
    into.writeUInt32LE(this.#crc(into, at, end), at + CRC_AT);
    return end;
  }

  /**
   * Returns the batch at offset `at`, or undefined if there is no intact batch. `from` is the content of the segment. It must be padded
   * with zeroes to a multiple of 8, so that a file truncated inside the padding of its last batch still contains that batch.
   */
  decode(from: Buffer, at: number): DecodedBatch | undefined {
    if (at + FRAME_BYTES > from.length || from[at] !== BATCH_MAGIC || from[at + 2] !== 0 || from[at + 3] !== 0) return undefined;
    const length = from.readUInt32LE(at + LENGTH_AT);
    const bodyStart = at + FRAME_BYTES;
    const end = align(bodyStart + length);
    if (length > MAX_BODY_BYTES || end > from.length) return undefined;
    const first = readInteger(from, at + FIRST_AT);
    const durable = readInteger(from, at + DURABLE_AT);
    const count = from.readUInt32LE(at + COUNT_AT);
    if (count === 0 || durable >= first || !Number.isSafeInteger(first + count)) return undefined;
    if (from.readUInt32LE(at + CRC_AT) !== this.#crc(from, at, end)) return undefined;
    return { kind: from[at + 1] ?? 0, first, count, durable, bodyStart, bodyEnd: bodyStart + length, end };
  }

  #crc(bytes: Buffer, at: number, end: number): number {
    return crc32(bytes.subarray(at + LENGTH_AT, end), crc32(bytes.subarray(at, at + CRC_AT), this.#saltCrc));
  }
}

/** Writes two 32-bit halves, because a BigInt per field would create garbage in the hottest loop of the log. */
function writeInteger(into: Buffer, value: number, at: number): void {
  into.writeUInt32LE(value % TWO_32, at);
  into.writeUInt32LE(Math.floor(value / TWO_32), at + 4);
}

function readInteger(from: Buffer, at: number): number {
  const high = from.readUInt32LE(at + 4);
  return high < HIGH_LIMIT ? high * TWO_32 + from.readUInt32LE(at) : Number.MAX_VALUE;
}

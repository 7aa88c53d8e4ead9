import { BatchKind, FRAME_BYTES, type DecodedBatch } from '../segments/batch-codec.js';
import { LogDamagedError, unavailable } from './damage.js';
import { segmentName, sortFolder } from '../segments/file-names.js';
import type { FileSystem } from '../disk/file-system.js';
import { lastSegmentIn, type LastSegment } from '../disk/folder-lock.js';
import { assertNewestPresent } from './opening.js';
import { Recovery } from './recovery.js';
import { HEADER_BYTES } from '../segments/segment-header.js';
import { SegmentImage } from '../segments/segment-reader.js';

interface Contents {
  readonly segments: number;
  readonly batches: number;
  readonly records: number;
}

/** What the next start would find, according to the damage table in FORMAT.md. */
export type LogVerdict =
  | ({ readonly verdict: 'whole' } & Contents)
  /** The next start would cut off `bytes` from `offset`, including `batchesDropped` intact batches that were never acknowledged. */
  | ({
      readonly verdict: 'torn';
      readonly file: string;
      readonly offset: number;
      readonly bytes: number;
      readonly batchesDropped: number;
    } & Contents)
  | { readonly verdict: 'damaged'; readonly file: string; readonly offset: number; readonly reason: string };

/** A batch or a damaged range in a segment. `cleaned` means that the segments up to that number were deleted by compaction. */
export type Finding =
  | { kind: 'batch'; file: string; segment: number; offset: number; batch: DecodedBatch; lines: string[]; cleaned?: number }
  /** `nextRecord` is the first record after the damaged bytes, if there is one. */
  | { kind: 'bad'; file: string; segment: number; offset: number; bytes: number; nextRecord?: number };

/**
 * Checks a log without changing or locking it. If an orchd process is writing, the last batches may look torn. Rejects with
 * `storage_unavailable` if the directory cannot be read.
 *
 * @param read Throws `storage_damaged` for a record that cannot be decoded.
 */
export async function verifyLog(
  fs: FileSystem,
  dir: string,
  read: (record: string) => void = () => undefined,
  announced?: LastSegment,
): Promise<LogVerdict> {
  let batches = 0;
  let records = 0;
  const count = (lines: string[]) => {
    lines.forEach(read);
    records += lines.length;
    batches++;
  };
  try {
    const result = await new Recovery(fs, dir, { records: count }).run(await segmentsOf(fs, dir));
    assertNewestPresent(dir, announced ?? (await lastSegmentIn(fs, dir)), result);
    const contents = { segments: result.segments.length, batches, records };
    if (!result.torn) return { verdict: 'whole', ...contents };
    const { segment, offset, bytes, validBatchesDropped: batchesDropped } = result.torn;
    return { verdict: 'torn', file: segmentName(segment), offset, bytes: bytes.length, batchesDropped, ...contents };
  } catch (error) {
    if (!(error instanceof LogDamagedError)) throw error;
    const { file, offset, reason } = error;
    return { verdict: 'damaged', file, offset, reason };
  }
}

/** Yields the content of all segments in file order, continuing past any damage. */
export async function* findingsOf(fs: FileSystem, dir: string): AsyncGenerator<Finding> {
  for (const segment of await segmentsOf(fs, dir)) yield* findingsIn(await SegmentImage.read(fs, dir, segment));
}

export async function segmentsOf(fs: FileSystem, dir: string): Promise<number[]> {
  try {
    return sortFolder(await fs.list(dir)).segments;
  } catch (error) {
    throw unavailable(`Cannot read ${dir}`, error);
  }
}

function* findingsIn(image: SegmentImage): Generator<Finding> {
  const place = { file: image.name, segment: image.segment };
  if (typeof image.header === 'string') yield { kind: 'bad', ...place, offset: 0, bytes: Math.min(HEADER_BYTES, image.fileBytes) };
  let at = HEADER_BYTES;
  for (const batch of image.batchesBehind(at)) {
    const offset = batch.bodyStart - FRAME_BYTES;
    if (offset > at) yield { kind: 'bad', ...place, offset: at, bytes: offset - at, nextRecord: batch.first };
    const found = { kind: 'batch', ...place, offset, batch } as const;
    if (batch.kind === BatchKind.records) yield { ...found, lines: image.linesOf(batch) };
    else if (batch.kind === BatchKind.cleaned) yield { ...found, lines: [], cleaned: Number(image.linesOf(batch)[0]) };
    else yield { ...found, lines: [] };
    at = batch.end;
  }
  const end = image.endOfContent(at);
  if (end > at) yield { kind: 'bad', ...place, offset: at, bytes: end - at };
}

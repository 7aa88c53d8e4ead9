import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { OrchdError } from '../../../../contract/errors.js';
import { BatchCodec } from './batch-codec.js';
import { segmentName } from './file-names.js';
import { isGone, writeAll, type FileSystem, type OpenFile, type OpenFolder } from '../disk/file-system.js';
import { encodeHeader, HEADER_BYTES, SALT_BYTES } from './segment-header.js';
import type { Spare } from './spare-segments.js';

export interface CurrentSegment {
  segment: number;
  file: OpenFile;
  fileBytes: number;
  codec: BatchCodec;
  /** The offset of the next batch. */
  offset: number;
  /** True if the segment came from the compactor's reserve. Only the compactor may write to it until the disk has space again. */
  compactorOnly: boolean;
}

/** The segments of the log, oldest first. This class adds and removes them. */
export class SegmentChain {
  /** The bytes in use in each closed segment, in ascending order of segments. */
  readonly #ended = new Map<number, number>();
  #endedBytes = 0;
  #current: CurrentSegment | undefined;
  #last: number;

  constructor(
    private readonly fs: FileSystem,
    private readonly dir: string,
    private readonly folder: OpenFolder,
    private readonly boot: { boot: number; epochFloor: number },
    ended: { segment: number; usedBytes: number }[],
    /** Called for each new segment once it is on disk, before any batch is written to it. */
    private readonly onStarted: (segment: number) => Promise<void>,
    private readonly newSalt: () => Buffer = () => randomBytes(SALT_BYTES),
  ) {
    for (const { segment, usedBytes } of ended) this.#addEnded(segment, usedBytes);
    this.#last = ended.at(-1)?.segment ?? 0;
  }

  get current(): CurrentSegment {
    if (!this.#current) throw new Error('No segment has been started.');
    return this.#current;
  }

  get oldest(): number {
    return this.#ended.keys().next().value ?? this.#last;
  }

  get count(): number {
    return this.#ended.size + (this.#current ? 1 : 0);
  }

  /** The bytes in use, excluding the unwritten rest of the current segment. */
  get usedBytes(): number {
    return this.#endedBytes + (this.#current?.offset ?? 0);
  }

  /**
   * Writes a header into the spare and links it as the next segment. The caller must have synced all earlier segments, and calls `begin`
   * afterwards. If this rejects, with the system's error, the file remains a spare.
   */
  async claim(spare: Spare, firstRecord: number): Promise<BatchCodec> {
    const segment = this.#last + 1;
    const salt = this.newSalt();
    await writeAll(spare.file, encodeHeader({ segment, firstRecord, salt, ...this.boot }), 0);
    await spare.file.sync();
    // Unlike rename, link fails if another process has already created this segment.
    await this.fs.link(spare.path, this.#path(segment));
    return new BatchCodec(salt);
  }

  /** Closes the current segment and switches to a claimed one. Resolves when its header and name are on disk. */
  async begin({ path: sparePath, file, fileBytes }: Spare, codec: BatchCodec, compactorOnly: boolean): Promise<void> {
    await this.fs.unlink(sparePath);
    await this.folder.sync();
    const before = this.#current;
    const segment = ++this.#last;
    this.#current = { segment, file, fileBytes, codec, offset: HEADER_BYTES, compactorOnly };
    if (before) await this.#end(before);
    await this.onStarted(segment);
  }

  /** Removes what an incomplete write left behind. This is synced, because a later start must never find a rejected batch. */
  async cutCurrent(): Promise<void> {
    const { file, offset } = this.current;
    await file.truncate(offset);
    await file.sync();
  }

  /** Rejects with `storage_unavailable` if the current segment was deleted or replaced, because a restart would not find its records. */
  async assertReachable(): Promise<void> {
    const { current } = this;
    const isLost = await isGone(current.file, this.#path(current.segment));
    // If the log has moved on in the meantime, that segment is closed and may have been removed by compaction.
    if (!isLost || current !== this.#current) return;
    throw new OrchdError('storage_unavailable', `${segmentName(current.segment)} was deleted or replaced while it was being written.`);
  }

  /** Resolves when the deletion is durable. */
  async unlink(segment: number): Promise<void> {
    await this.fs.unlink(this.#path(segment));
    await this.folder.sync();
    this.#endedBytes -= this.#ended.get(segment) ?? 0;
    this.#ended.delete(segment);
  }

  async close(): Promise<void> {
    await this.#current?.file.close();
  }

  /** Frees the unused space after the last batch. Correctness does not depend on this, so a failure is ignored. */
  async #end({ segment, file, offset }: CurrentSegment): Promise<void> {
    this.#addEnded(segment, offset);
    await file.truncate(offset).catch(() => undefined);
    await file.close();
  }

  #addEnded(segment: number, usedBytes: number): void {
    this.#ended.set(segment, usedBytes);
    this.#endedBytes += usedBytes;
  }

  #path(segment: number): string {
    return path.join(this.dir, segmentName(segment));
  }
}

import { OrchdError } from '../../../../contract/errors.js';
import { BatchKind, MAX_BODY_BYTES } from '../segments/batch-codec.js';
import { PendingBatch, type Reserve } from './pending-batch.js';

/** The batches that are waiting to be written, in the order of their first append. */
export class BatchQueue {
  #batches: PendingBatch[] = [];
  #bytes = 0;
  /** Set during `atomically`. It gets the batch of the first append, which the other appends then join. */
  #unit: { batch?: PendingBatch } | undefined;

  constructor(
    private readonly limits: { batchBytes: number; waitingBytes: number },
    private readonly syncs: boolean,
    private readonly commit: { hurry(): void; askForSync(): void },
  ) {}

  get bytes(): number {
    return this.#bytes;
  }

  /** True if even the smallest enqueue would be rejected. */
  get isFull(): boolean {
    return this.#bytes >= this.limits.waitingBytes;
  }

  /** True if a caller is waiting for a batch to be written, rather than synced. */
  get wantsWrite(): boolean {
    return this.#batches.some((batch) => batch.wantsWrite);
  }

  get first(): PendingBatch | undefined {
    return this.#batches[0];
  }

  get last(): PendingBatch | undefined {
    return this.#batches.at(-1);
  }

  /** Throws `storage_busy` for an enqueue above the limit, and `invalid_argument` for records that no batch can hold. */
  append(records: readonly string[], reserve: Reserve, knownBytes?: number): PendingBatch {
    const { bytes, count } = knownBytes === undefined ? measure(records) : { bytes: knownBytes, count: records.length };
    if (count === 0 || bytes > MAX_BODY_BYTES) {
      throw new OrchdError('invalid_argument', `An append must be 1-${MAX_BODY_BYTES} bytes of complete lines, but has ${bytes} bytes.`);
    }
    // A call that exceeds the limit by itself is accepted when the queue is empty. Otherwise it could never succeed.
    if (reserve === 'enqueue' && this.#bytes > 0 && this.#bytes + bytes > this.limits.waitingBytes) {
      throw new OrchdError('storage_busy', `${this.#bytes} bytes are waiting for the disk.`);
    }
    const batch = this.#unit?.batch ?? this.#openBatch(bytes, reserve);
    if (this.#unit) this.#unit.batch = batch;
    if (reserve !== 'enqueue') batch.mustBeKept = true;
    batch.add(records, bytes, count);
    this.#bytes += bytes;
    return batch;
  }

  /** Runs `appends`, and puts all of its records into one batch. */
  atomically<T>(appends: () => T): T {
    const outer = this.#unit;
    this.#unit ??= {};
    try {
      return appends();
    } finally {
      this.#unit = outer;
    }
  }

  /** Appends one of the log's own batches. It takes one record number and is not shared with other appends. */
  appendOwn(kind: BatchKind, text: string): PendingBatch {
    const batch = new PendingBatch(kind, kind === BatchKind.cleaned ? 'compactor' : 'settle', this.syncs, this.commit);
    batch.mustBeKept = true;
    batch.add([text], text.length, 1);
    this.#bytes += batch.bodyBytes;
    this.#batches.push(batch);
    return batch;
  }

  /**
   * Returns the batch to write next. If the first batch does not fit, this is the first compactor batch that does, because compaction frees
   * space. A compactor batch can therefore overtake older batches, but newer ones never overtake it. As a result, a copy is never older
   * than the records that precede it in the log.
   */
  next(hasRoom: (batch: PendingBatch) => boolean): PendingBatch | undefined {
    const first = this.#batches[0];
    if (first === undefined || hasRoom(first)) return first;
    return this.#batches.find((batch) => batch.forCompactor && hasRoom(batch));
  }

  /** Returns the batches that do not fit and can still be rejected. */
  enqueuesWithout(hasRoom: (batch: PendingBatch) => boolean): PendingBatch[] {
    return this.#batches.filter((batch) => !batch.mustBeKept && !hasRoom(batch));
  }

  remove(batch: PendingBatch): void {
    this.#batches.splice(this.#batches.indexOf(batch), 1);
    this.#bytes -= batch.bodyBytes;
  }

  /** Returns batches to the queue after their write failed. Sync points are dropped, because they are not worth a retry. */
  putBack(batches: readonly PendingBatch[]): void {
    const kept = batches.filter(({ kind }) => kind !== BatchKind.syncPoint);
    this.#batches.unshift(...kept);
    for (const { bodyBytes } of kept) this.#bytes += bodyBytes;
  }

  takeAll(): PendingBatch[] {
    const all = this.#batches;
    this.#batches = [];
    this.#bytes = 0;
    return all;
  }

  /** When the disk falls behind, enqueues get batches of their own, so that they can be rejected if the disk fills up. */
  #openBatch(bytes: number, reserve: Reserve): PendingBatch {
    const last = this.last;
    const sameWriter = last?.kind === BatchKind.records && last.forCompactor === (reserve === 'compactor');
    const samePurpose = last?.reserve === reserve || this.#batches.length === 1;
    if (sameWriter && samePurpose && last.bodyBytes + bytes <= this.limits.batchBytes) return last;
    const batch = new PendingBatch(BatchKind.records, reserve, this.syncs, this.commit);
    this.#batches.push(batch);
    return batch;
  }
}

/** The count is 0 if any of the strings does not end with a line feed. */
function measure(texts: readonly string[]): { bytes: number; count: number } {
  let bytes = 0;
  let count = 0;
  for (const text of texts) {
    const lines = countLines(text);
    bytes += Buffer.byteLength(text);
    if (lines === 0) return { bytes, count: 0 };
    count += lines;
  }
  return { bytes, count };
}

/** Returns 0 if the string does not end with a line feed. */
export function countLines(text: string): number {
  let count = 0;
  let end = 0;
  for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', end)) {
    end = at + 1;
    count++;
  }
  return end === text.length ? count : 0;
}

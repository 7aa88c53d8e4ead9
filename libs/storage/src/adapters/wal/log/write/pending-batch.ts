import type { OrchdError } from '../../../../contract/errors.js';
import { batchBytes, type BatchKind } from '../segments/batch-codec.js';

/** Determines which part of a nearly full disk an append may use. See FORMAT.md. */
export type Reserve = 'enqueue' | 'settle' | 'compactor';

/** Tracks the batch that holds an append. All calls in the same batch share one receipt. */
export interface WriteReceipt {
  /** Resolves once the operating system has the batch. It then survives a killed process, but not necessarily a power cut. */
  written(): Promise<void>;
  /** Resolves once the batch is durable in the declared class. Calling this requests a sync. Otherwise the batch waits for the next one. */
  durable(): Promise<void>;
  /** Calls `callback` once the batch is written. Unlike `written`, it does not make the write start earlier. */
  afterWrite(callback: () => void): void;
  /** The segment that holds the batch, or -1 until it is written. */
  readonly segment: number;
  /** The offset of the batch's body in that segment, once it is written. */
  readonly bodyAt: number;
  /** The size of the body so far. Directly after an append, this is the offset in the body at which its records end. */
  readonly bodyBytes: number;
}

const PIECE_CHARS = 32 * 1024;

export interface Deferred {
  promise: Promise<void>;
  resolve(): void;
  reject(error: OrchdError): void;
}

export class PendingBatch implements WriteReceipt {
  segment = -1;
  bodyAt = -1;
  /** The records, joined into small pieces, because V8 allocates fresh memory for every string above 128 KiB. */
  body: string[] = [];
  bodyBytes = 0;
  count = 0;
  /** True if the batch holds more than enqueues. Changes that have already been applied cannot be rejected. */
  mustBeKept = false;
  wantsSync = false;
  /** True if a caller is waiting for the write, regardless of the sync. */
  wantsWrite = false;
  /** A waiting batch accepts more records until its write starts. */
  #state: 'waiting' | 'written' | 'durable' | 'failed' = 'waiting';
  #failure: OrchdError | undefined;
  #written: Deferred | undefined;
  #durable: Deferred | undefined;

  constructor(
    readonly kind: BatchKind,
    /** The purpose of the first append. The compactor never shares a batch with other writers. */
    readonly reserve: Reserve,
    /** If false, the batch counts as durable once it is written. */
    private readonly syncs: boolean,
    private readonly commit: { hurry(): void; askForSync(): void },
  ) {}

  get forCompactor(): boolean {
    return this.reserve === 'compactor';
  }

  /** True if the batch is not yet durable in the declared class, and has not failed. */
  get isOutstanding(): boolean {
    return this.#state === 'waiting' || (this.#state === 'written' && this.syncs);
  }

  get bytes(): number {
    return batchBytes(this.bodyBytes);
  }

  /** Adds all records of one call. `bodyBytes` is their length in UTF-8. */
  add(records: readonly string[], bodyBytes: number, count: number): void {
    const { body } = this;
    for (const text of records) {
      const last = body.length - 1;
      if (last >= 0 && body[last]!.length < PIECE_CHARS) body[last] += text;
      else body.push(text);
    }
    this.bodyBytes += bodyBytes;
    this.count += count;
  }

  written(): Promise<void> {
    const written = this.#whenWritten();
    if (this.#state === 'waiting') this.commit.hurry();
    return written;
  }

  afterWrite(callback: () => void): void {
    if (this.#state === 'waiting') (this.#written ??= defer()).promise.then(callback, () => undefined);
    else if (this.segment !== -1) callback();
  }

  durable(): Promise<void> {
    if (!this.syncs) return this.#whenWritten();
    if (this.#state === 'durable') return Promise.resolve();
    if (!this.wantsSync) {
      this.wantsSync = true;
      if (this.#state === 'written') this.commit.askForSync();
    }
    return this.#settled((this.#durable ??= defer()));
  }

  nowWritten(segment: number): void {
    this.segment = segment;
    this.body = [];
    this.#state = 'written';
    this.#written?.resolve();
  }

  nowDurable(): void {
    this.#state = 'durable';
    this.#durable?.resolve();
  }

  nowFailed(error: OrchdError): void {
    this.body = [];
    this.#state = 'failed';
    this.#failure = error;
    this.#written?.reject(error);
    this.#durable?.reject(error);
  }

  #whenWritten(): Promise<void> {
    if (this.#state === 'written' || this.#state === 'durable') return Promise.resolve();
    this.wantsWrite = true;
    return this.#settled((this.#written ??= defer()));
  }

  #settled(deferred: Deferred): Promise<void> {
    if (this.#failure) deferred.reject(this.#failure);
    return deferred.promise;
  }
}

export function defer(): Deferred {
  const deferred = {} as Deferred;
  deferred.promise = new Promise<void>((resolve, reject) => {
    deferred.resolve = resolve;
    deferred.reject = reject;
  });
  // A caller may only want to trigger the sync and ignore the promise. Callers that await it still get the rejection.
  deferred.promise.catch(() => undefined);
  return deferred;
}

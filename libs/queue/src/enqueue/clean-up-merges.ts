import { hasCode, type EnqueueOutcome, type StorageAdapter } from '@orchd/storage/core';
import type { Warnings } from '../mistakes/warnings.js';

/** Merging is the normal case for a unique key, so only this many holders of a type are read in each period. */
const READS_PER_PERIOD = 10;
const PERIOD_MS = 1000;

/** Warns if a request was merged into a cancelled job, which holds its key until it has cleaned up. */
export class CleanUpMerges {
  /** The reads of the current period, by job type. */
  readonly #reads = new Map<string, number>();
  #periodStartMs = -Infinity;
  #mayRead = true;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly warnings: Warnings,
  ) {}

  /** Never rejects, so the request does not have to wait for it. */
  async check({ id, type }: EnqueueOutcome, nowMs: number): Promise<void> {
    if (!this.#mayRead || !this.storage.capabilities.cleanUps) return;
    if (nowMs >= this.#periodStartMs + PERIOD_MS) {
      this.#periodStartMs = nowMs;
      this.#reads.clear();
    }
    const reads = this.#reads.get(type) ?? 0;
    if (reads === READS_PER_PERIOD) return;
    this.#reads.set(type, reads + 1);
    try {
      if (!(await this.storage.get(id))?.cleanUp) return;
      this.warnings.warn(
        `a request for a '${type}' job was merged into a cancelled job that holds the key until its onCancel has finished, so it will not run. ` +
          'After cancelling a job, await queue.waitFor(id) before you enqueue its replacement',
      );
    } catch (error) {
      if (hasCode(error, 'forbidden')) this.#mayRead = false;
    }
  }
}

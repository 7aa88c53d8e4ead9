import type { JobRecord } from '@orchd/storage/core';

/** Claims take a varying time, which must not make a job that was admitted on time count as early. */
const TOLERANCE_MS = 100;
/** Bounds the memory of a queue whose backlog never ends. */
const MAX_GROUPS = 10_000;
/** A storage may have cut a claim with this many characters. Redis cuts at 512 KiB, and the margin covers UTF-8 and encryption. */
const CUT_LENGTH = 2 ** 17;

/**
 * Applies the rates of groups to the starts of one queue. The storage applies a rate when it admits a job (R36), so admitted jobs that pile up
 * behind busy workers would otherwise start together.
 */
export class GroupPacer {
  /** When each group may start its next job, on the monotonic clock. */
  readonly #nextAtMs = new Map<string, number>();

  /** Counts the start of a job and returns 0, or returns how long its group has to wait. */
  start({ group }: JobRecord, nowMs: number): number {
    if (group?.rate === undefined) return 0;
    const nextAtMs = this.#nextAtMs.get(group.key) ?? -Infinity;
    if (nextAtMs - nowMs > TOLERANCE_MS) return Math.ceil(nextAtMs - nowMs);
    if (this.#nextAtMs.size > MAX_GROUPS) this.reset();
    const { jobs, perMs } = group.rate;
    this.#nextAtMs.set(group.key, Math.max(nextAtMs, nowMs - perMs + perMs / jobs) + perMs / jobs);
    return 0;
  }

  /** Call this after a claim that had fewer jobs than it asked for. That ends the backlog, unless the size of the jobs was the reason. */
  resetUnlessCut(jobs: readonly JobRecord[]): void {
    if (this.#nextAtMs.size === 0) return;
    const lengthOf = ({ payload, ...history }: JobRecord): number => payload.length + JSON.stringify(history).length;
    if (jobs.reduce((sum, job) => sum + lengthOf(job), 0) < CUT_LENGTH) this.reset();
  }

  /** Forgets the starts of one group, or of all. */
  reset(key?: string): void {
    if (key !== undefined) this.#nextAtMs.delete(key);
    else if (this.#nextAtMs.size > 0) this.#nextAtMs.clear();
  }
}

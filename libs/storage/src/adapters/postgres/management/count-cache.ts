import { hasCode, type Clock, type StateCount } from '../../../contract/index.js';

/** Fewer jobs are cheap enough to count for every call. */
export const FEW_JOBS = 10_000;
/** From this many jobs, programs also get cached counts. */
export const MANY_JOBS = 250_000;
/** How long a count of many jobs is reused. The time is proportionally shorter for fewer jobs, so the load on the server is the same. */
const CACHE_MS = 10_000;
/** While many jobs are counted again, a result of up to this age is returned without waiting for the scan. */
export const STALE_MS = 30_000;
/** How long monitoring waits for a scan. The dashboard and Prometheus give up after 10 seconds. */
const PATIENCE_MS = 5000;

interface Count<Row> {
  readonly rows: Row[];
  readonly jobs: number;
  readonly atMs: number;
}

interface Scan {
  readonly finished: Promise<void>;
  readonly finishedOrLate: Promise<void>;
}

/** Shares one count of the whole table between all callers in a process, and keeps it if the next count times out. */
export class CountCache<Row extends StateCount> {
  #last: Count<Row> | null = null;
  #scan: Scan | null = null;
  #nextScanMs = -Infinity;
  /** The error of the last scan, if it timed out. */
  #timeout: Error | null = null;

  constructor(
    private readonly count: () => Promise<Row[]>,
    private readonly clock: Clock,
  ) {}

  /** Resolves with a recent count, or rejects. */
  async recent(): Promise<Count<Row>> {
    await this.#refresh('finished');
    if (this.#timeout !== null) throw this.#timeout;
    return this.#last!;
  }

  /** Resolves with a recent count if the server delivers one in time, and otherwise with the last one, if any. */
  async lastKnown(): Promise<Count<Row> | null> {
    await this.#refresh('finishedOrLate');
    return this.#last;
  }

  async #refresh(until: keyof Scan): Promise<void> {
    // A running scan may have missed the caller's last change, and the count of a small table is exact.
    if (this.#scan !== null && (this.#last?.jobs ?? 0) < FEW_JOBS) await this.#scan[until];
    const nowMs = this.clock.monoMs();
    if (nowMs < this.#nextScanMs) return;
    this.#scan ??= this.#start();
    if (this.#last === null || this.#last.jobs < MANY_JOBS || nowMs - this.#last.atMs >= STALE_MS) await this.#scan[until];
  }

  #start(): Scan {
    const finished = this.#recount().finally(() => (this.#scan = null));
    const finishedOrLate = new Promise<void>((resolve, reject) => {
      void finished.then(resolve, reject).finally(this.clock.setTimer(PATIENCE_MS, resolve));
    });
    finishedOrLate.catch(() => undefined); // Nobody waits for a scan in the background.
    return { finished, finishedOrLate };
  }

  async #recount(): Promise<void> {
    const atMs = this.clock.monoMs();
    try {
      const rows = await this.count();
      const jobs = total(rows);
      this.#last = { rows, jobs, atMs };
      this.#timeout = null;
      if (jobs >= FEW_JOBS) this.#nextScanMs = this.clock.monoMs() + CACHE_MS * Math.min(1, jobs / MANY_JOBS);
    } catch (error) {
      if (!hasCode(error, 'storage_busy')) throw error;
      this.#timeout = error;
      this.#nextScanMs = this.clock.monoMs() + CACHE_MS;
    }
  }
}

export function total(counts: readonly StateCount[]): number {
  return counts.reduce((sum, { jobs }) => sum + jobs, 0);
}

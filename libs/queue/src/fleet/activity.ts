import type { Clock, StorageAdapter } from '@orchd/storage/core';
import { MINUTE_MS, MINUTES, namePrefix, percentileMs, type FigurePart, type FigureRecorder, type FigureRow } from './figure-recorder.js';
import { recentRuns, type RecentRuns } from './recent-runs.js';
import { KINDS, readRecords } from './records.js';

/** The runs of one job type in the last hour, including those that stopped at a wait. Snoozed and cancelled runs are not counted. */
export interface TypeFigures {
  readonly type: string;
  readonly runs: number;
  /** How many of the runs failed, hung or timed out. */
  readonly failed: number;
  /** Half of the runs took at most this long. It is rounded up to 1, 2 or 5 times a power of ten. */
  readonly p50Ms: number;
  /** 95% of the runs took at most this long. It is rounded up in the same way. */
  readonly p95Ms: number;
}

/** What all processes did in the last hour. Each array has 60 entries, and the last entry is the current minute. */
export interface FleetActivity {
  /** The start of the first minute, in epoch milliseconds. */
  readonly from: number;
  /** Whether any process with workers reported on the minute. If not, its counts are unknown rather than zero. */
  readonly known: boolean[];
  readonly done: number[];
  readonly died: number[];
  /** The longest time that a ready job had waited. */
  readonly longestWaitMs: number[];
  /** Sorted by their number of runs, highest first. */
  readonly types: TypeFigures[];
  /** How many jobs of each queue were done or died per minute, since the start of the previous minute. It is null if that is unknown. */
  readonly finishedPerMinute: ReadonlyMap<string, number> | null;
  /** The sum of the waits that handlers requested with `RateLimited`, by queue. Waits that overlap are all counted. */
  readonly rateLimitedMs?: ReadonlyMap<string, number>;
}

/** Reads within this time share one result. Together with the writers' delay, figures are at most about 6 seconds old. */
const FRESH_MS = 1000;
/** Earlier minutes rarely change, so they are read again only this often. They do change when a process recovers from an outage. */
const FULL_READ_MS = 5 * MINUTE_MS;
const RECENT_MINUTES = 2;

/** Adds up the figures that all processes have stored. */
export class ActivityReader {
  #parts = new Map<string, FigurePart>();
  #reading: Promise<void> | null = null;
  #readMs = -Infinity;
  #fullReadMs = -Infinity;
  #readMinute = 0;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly clock: Clock,
    private readonly own: FigureRecorder,
  ) {}

  async read(onlyQueue?: string): Promise<FleetActivity> {
    return summarize(await this.#current(), this.clock.wallMs(), onlyQueue);
  }

  async recentRuns(): Promise<RecentRuns[]> {
    return recentRuns(await this.#current(), this.clock.wallMs());
  }

  async #current(): Promise<FigurePart[]> {
    if (this.clock.monoMs() - this.#readMs >= FRESH_MS) await (this.#reading ??= this.#refresh().finally(() => (this.#reading = null)));
    for (const [name, part] of this.own.latest()) this.#parts.set(name, part);
    return [...this.#parts.values()];
  }

  async #refresh(): Promise<void> {
    const nowMs = this.clock.monoMs();
    const minute = Math.floor(this.clock.wallMs() / MINUTE_MS);
    const isFull = nowMs - this.#fullReadMs >= FULL_READ_MS;
    const after = namePrefix(isFull ? minute - MINUTES : this.#readMinute - RECENT_MINUTES);
    const records = await readRecords<FigurePart>(this.storage, KINDS.figures, after);
    if (isFull) [this.#parts, this.#fullReadMs] = [new Map<string, FigurePart>(), nowMs];
    for (const { name, value } of records) if (Array.isArray(value.rows)) this.#parts.set(name, value);
    [this.#readMs, this.#readMinute] = [nowMs, minute];
  }
}

function summarize(parts: readonly FigurePart[], now: number, onlyQueue: string | undefined): FleetActivity {
  const first = Math.floor(now / MINUTE_MS) - (MINUTES - 1);
  const series = <T>(value: T): T[] => new Array<T>(MINUTES).fill(value);
  const [known, done, died, longestWaitMs] = [series(false), series(0), series(0), series(0)];
  const byType = new Map<string, FigureRow[]>();
  const finished = new Map<string, number>();
  const rateLimitedMs = new Map<string, number>();
  for (const { minute, hasWorkers, rows } of parts) {
    // The clock of another host can be slightly ahead.
    const i = minute - first === MINUTES ? MINUTES - 1 : minute - first;
    if (!(i >= 0 && i < MINUTES)) continue;
    known[i] ||= hasWorkers;
    for (const row of rows) {
      if (onlyQueue !== undefined && row.queue !== onlyQueue) continue;
      done[i]! += row.done;
      died[i]! += row.died;
      longestWaitMs[i] = Math.max(longestWaitMs[i]!, row.longestWaitMs);
      if (i >= MINUTES - 2) finished.set(row.queue, (finished.get(row.queue) ?? 0) + row.done + row.died);
      if (row.rateLimitedMs) rateLimitedMs.set(row.queue, (rateLimitedMs.get(row.queue) ?? 0) + row.rateLimitedMs);
      if (Object.keys(row.runs).length > 0)
        byType
          .set(row.type, byType.get(row.type) ?? [])
          .get(row.type)!
          .push(row);
    }
  }
  const types = Array.from(byType, ([type, rows]) => typeFigures(type, rows)).sort((a, b) => b.runs - a.runs);
  const minutes = 1 + (now % MINUTE_MS) / MINUTE_MS;
  const finishedPerMinute = known[MINUTES - 2] ? new Map(Array.from(finished, ([queue, jobs]) => [queue, jobs / minutes])) : null;
  return { from: first * MINUTE_MS, known, done, died, longestWaitMs, types, finishedPerMinute, rateLimitedMs };
}

function typeFigures(type: string, rows: readonly FigureRow[]): TypeFigures {
  const buckets: Record<number, number> = {};
  let failed = 0;
  for (const row of rows) {
    failed += row.failed;
    for (const [bucket, count] of Object.entries(row.runs)) buckets[Number(bucket)] = (buckets[Number(bucket)] ?? 0) + count;
  }
  const runs = Object.values(buckets).reduce((sum, count) => sum + count, 0);
  return { type, runs, failed, p50Ms: percentileMs(buckets, 50) ?? 0, p95Ms: percentileMs(buckets, 95) ?? 0 };
}

import { randomBytes } from 'node:crypto';
import type { Clock, StorageAdapter } from '@orchd/storage/core';
import type { RunOutcome } from '../worker-pool/delivery-events.js';
import { KINDS } from './records.js';

export const MINUTE_MS = 60_000;
export const MINUTES = 60;
/** Figures are stored this long after they change, so a busy process makes one write per interval and an idle one makes none. */
const STORE_AFTER_MS = 5000;
/** A row has at most 1,560 bytes, so this many fit in a shared record. */
const ROWS_PER_RECORD = 41;
const FAULT_IDS = { max: 10, length: 6 } as const;
const ERROR_BYTES = 200;
/** The upper bounds of the buckets of run times, from 1 ms to 14 hours. They are fixed, so that the counts of different processes can be added. */
const BOUNDS_MS = Array.from({ length: 24 }, (_, i) => [1, 2, 5][i % 3]! * 10 ** Math.floor(i / 3));

/** What one process saw of one queue and type in one minute. It is stored as JSON. */
export interface FigureRow {
  readonly queue: string;
  /** It is empty for a wait that was sampled from a queue. */
  readonly type: string;
  done: number;
  /** Attempts of jobs or steps that failed, hung or timed out. */
  failed: number;
  /** The id of the job that failed last. */
  failedJob?: string;
  died: number;
  /** How many of those jobs a handler discarded deliberately. */
  discarded?: number;
  /** The last characters of the ids that `diedOfFault` recorded. If there were too many, the last entry is empty and matches every id. */
  faultIds?: string[];
  /** How many dead jobs `removeOnDead` has deleted. This and `expired` are absent if they are 0. */
  removed?: number;
  expired?: number;
  /** How many jobs failed and were cleaned up. */
  undone?: number;
  /** How many of those failures were not deliberate, and the error of the last one. */
  undoneFaults?: number;
  undoneError?: string;
  /** The total time of `timedRuns` runs. Versions up to 0.7.0 stored no times, so a sum can have more `runs`. */
  ranMs?: number;
  timedRuns?: number;
  /** The longest silence of a run that then succeeded. */
  longestQuietMs?: number;
  longestWaitMs: number;
  /** The sum of the waits that handlers requested with `RateLimited`. It is absent if there were none. */
  rateLimitedMs?: number;
  /** How many runs fell into each bucket of run times, by the index of the bucket. */
  readonly runs: Record<number, number>;
}

/** The value of a shared record. */
export interface FigurePart {
  readonly minute: number;
  /** True if the process had workers, which means that its zeros are known. */
  readonly hasWorkers: boolean;
  /** How many processes started their workers. */
  readonly starts?: number;
  /** When the workers appeared, if the process had none in the minute before. */
  readonly startedAt?: number;
  readonly rows: readonly FigureRow[];
}

interface Minute {
  readonly minute: number;
  readonly rows: Map<string, Map<string, FigureRow>>;
  hasWorkers: boolean;
  starts?: number;
  startedAt?: number;
  isChanged: boolean;
}

interface Kind {
  readonly queue: string;
  readonly type: string;
}

/** Counts the work of this process by minute, and stores the counts as shared records that expire after an hour. */
export class FigureRecorder {
  readonly #writer = randomBytes(6).toString('hex');
  /** The current minute, and earlier ones whose last changes have not been stored. */
  readonly #minutes = new Map<number, Minute>();
  #cancelTimer: (() => void) | null = null;
  #storing = Promise.resolve();
  #isClosed = false;
  #lastWorkedMinute = -Infinity;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly clock: Clock,
  ) {}

  /** Records a finished delivery. A snooze or a cancellation does not count as a run. */
  ran(job: Kind & { readonly id?: string }, outcome: RunOutcome, ranMs: number, waitedMs: number | null = null): void {
    if (outcome === 'snoozed' || outcome === 'cancelled') return;
    const row = this.#rowOf(job);
    if (outcome === 'done') row.done++;
    else if (outcome !== 'waited') {
      row.failed++;
      row.failedJob = job.id;
    }
    const bucket = bucketOf(ranMs);
    row.runs[bucket] = (row.runs[bucket] ?? 0) + 1;
    row.ranMs! += ranMs;
    row.timedRuns!++;
    if (waitedMs !== null && waitedMs > row.longestWaitMs) row.longestWaitMs = waitedMs;
  }

  died(job: Kind, isDeliberate = false): void {
    const row = this.#rowOf(job);
    row.died++;
    if (isDeliberate) row.discarded = (row.discarded ?? 0) + 1;
  }

  /**
   * Identifies a dead job that has the code `discarded` although no handler chose that. Counts alone cannot show whether an operator has
   * since repaired this job or deleted a deliberate discard.
   */
  diedOfFault(job: Kind & { readonly id: string }): void {
    const ids = (this.#rowOf(job).faultIds ??= []);
    if (ids.length <= FAULT_IDS.max) ids.push(ids.length < FAULT_IDS.max ? job.id.slice(-FAULT_IDS.length) : '');
  }

  /** Records that the clean-up of a failed job has succeeded. */
  undone(job: Kind, error: string, isDeliberate = false): void {
    const row = this.#rowOf(job);
    row.undone = (row.undone ?? 0) + 1;
    if (isDeliberate) return;
    row.undoneFaults = (row.undoneFaults ?? 0) + 1;
    row.undoneError = errorLine(error);
  }

  /** Records the longest silence of a successful run. */
  wasQuiet(job: Kind, ms: number): void {
    const row = this.#rowOf(job);
    row.longestQuietMs = Math.max(row.longestQuietMs ?? 0, ms);
  }

  /** Records a job that was given up without leaving a dead job. */
  dropped(job: Kind, reason: 'removed' | 'expired'): void {
    const row = this.#rowOf(job);
    row[reason] = (row[reason] ?? 0) + 1;
  }

  rateLimited(job: Kind, forMs: number): void {
    const row = this.#rowOf(job);
    row.rateLimitedMs = (row.rateLimitedMs ?? 0) + forMs;
  }

  /** Records that a job of the queue has waited this long and has not started yet. */
  waiting(queue: string, ms: number): void {
    const row = this.#rowOf({ queue, type: '' });
    row.longestWaitMs = Math.max(row.longestWaitMs, ms);
  }

  /** Records that this process has workers in the current minute, even if they have nothing to do. */
  markPresent(current: Minute = this.#current()): void {
    if (current.hasWorkers) return;
    current.hasWorkers = true;
    if (current.minute > this.#lastWorkedMinute + 1) current.startedAt = this.clock.wallMs();
    this.#lastWorkedMinute = current.minute;
    this.#markChanged(current);
  }

  /** Records that this process has started its workers. */
  markStarted(): void {
    const current = this.#current();
    current.starts = 1;
    this.#markChanged(current);
  }

  /** Whether the record with this name holds figures of this process. */
  wrote(name: string): boolean {
    return name.includes(this.#writer);
  }

  /** Returns the figures that may be newer than their stored copies, by the names of their records. */
  latest(): Map<string, FigurePart> {
    return new Map(Array.from(this.#minutes.values(), (minute) => this.#partsOf(minute)).flat());
  }

  /** Stores the last changes. It never rejects. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#storeSoon();
  }

  #rowOf({ queue, type }: Kind): FigureRow {
    const current = this.#current();
    if (type !== '') this.markPresent(current);
    this.#markChanged(current);
    let ofQueue = current.rows.get(queue);
    if (ofQueue === undefined) current.rows.set(queue, (ofQueue = new Map<string, FigureRow>()));
    let row = ofQueue.get(type);
    if (row === undefined) ofQueue.set(type, (row = emptyRow(queue, type)));
    return row;
  }

  #current(): Minute {
    const minute = Math.floor(this.clock.wallMs() / MINUTE_MS);
    let current = this.#minutes.get(minute);
    if (current === undefined) this.#minutes.set(minute, (current = { minute, rows: new Map(), hasWorkers: false, isChanged: false }));
    return current;
  }

  #markChanged(minute: Minute): void {
    minute.isChanged = true;
    if (!this.#isClosed) this.#cancelTimer ??= this.clock.setTimer(STORE_AFTER_MS, () => void this.#storeSoon());
  }

  /** Writes never overlap, because an older value could otherwise replace a newer one. */
  #storeSoon(): Promise<void> {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#storing = this.#storing.then(() => this.#store());
    return this.#storing;
  }

  async #store(): Promise<void> {
    const now = Math.floor(this.clock.wallMs() / MINUTE_MS);
    const storeMinute = async (minute: Minute): Promise<void> => {
      const ttlMs = figuresTtlMs(minute.minute, now);
      const parts = minute.isChanged && ttlMs > 0 ? this.#partsOf(minute) : [];
      minute.isChanged = false;
      try {
        await Promise.all(
          parts.map(([name, part]) => this.storage.changeRecord({ kind: KINDS.figures, name, text: JSON.stringify(part), ttlMs })),
        );
        if (minute.minute !== now && !minute.isChanged) this.#minutes.delete(minute.minute);
      } catch {
        // The heartbeat already logs that records cannot be written.
        this.#markChanged(minute);
      }
    };
    await Promise.all(Array.from(this.#minutes.values(), storeMinute));
  }

  #partsOf({ minute, rows, hasWorkers, starts, startedAt }: Minute): [name: string, part: FigurePart][] {
    const all = Array.from(rows.values(), (ofQueue) => [...ofQueue.values()]).flat();
    return Array.from({ length: Math.max(1, Math.ceil(all.length / ROWS_PER_RECORD)) }, (_, i) => [
      `${namePrefix(minute)}.${this.#writer}.${i}`,
      {
        minute,
        hasWorkers,
        startedAt,
        starts: i === 0 ? starts : undefined,
        rows: all.slice(i * ROWS_PER_RECORD, (i + 1) * ROWS_PER_RECORD),
      },
    ]);
  }
}

export function emptyRow(queue: string, type: string): FigureRow {
  return { queue, type, done: 0, failed: 0, died: 0, longestWaitMs: 0, runs: {}, ranMs: 0, timedRuns: 0 };
}

/** Returns the start of the first line. Without control characters, JSON at most doubles its size. */
function errorLine(message: string): string {
  const line = message
    .split('\n', 1)[0]!
    .replace(/\p{Cc}/gu, ' ')
    .toWellFormed();
  return line.slice(0, new TextEncoder().encodeInto(line, new Uint8Array(ERROR_BYTES)).read);
}

/** How much longer the figures of `minute` are kept in the minute `now`. */
export function figuresTtlMs(minute: number, now: number): number {
  return (minute + MINUTES + 1 - now) * MINUTE_MS;
}

/** Names start with their minute, so that a reader can skip the records that it already has. */
export function namePrefix(minute: number): string {
  return String(Math.max(0, minute)).padStart(10, '0');
}

/** Returns the index of the bucket for a run time. The last bucket also takes all longer runs. */
function bucketOf(ms: number): number {
  let bucket = 0;
  while (bucket < BOUNDS_MS.length - 1 && ms > BOUNDS_MS[bucket]!) bucket++;
  return bucket;
}

export function bucketCounts(runs: Readonly<Record<number, number>>): number[] {
  return BOUNDS_MS.map((_, bucket) => runs[bucket] ?? 0);
}

/** Returns the upper bound of the bucket that contains the percentile, or null if there are no runs. */
export function percentileMs(runs: Readonly<Record<number, number>>, percent: number): number | null {
  const counts = bucketCounts(runs);
  const rank = Math.max(1, Math.ceil((counts.reduce((sum, count) => sum + count, 0) * percent) / 100));
  let seen = 0;
  return BOUNDS_MS.find((_, bucket) => (seen += counts[bucket]!) >= rank) ?? null;
}

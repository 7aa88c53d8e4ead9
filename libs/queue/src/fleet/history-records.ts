// FORMAT.md describes these records.
import { LIMITS, type StorageAdapter } from '@orchd/storage/core';
import { bucketCounts, emptyRow, MINUTE_MS, MINUTES, namePrefix, type FigurePart, type FigureRow } from './figure-recorder.js';
import { KINDS, readRecords, type ParsedRecord } from './records.js';

/** How many periods each range has, and how many minutes a period lasts. */
export const RANGES = {
  hour: { periods: MINUTES, minutes: 1 },
  day: { periods: 96, minutes: 15 },
  week: { periods: 168, minutes: 60 },
} as const;
export type LongRange = 'day' | 'week';

/** The start of the name of a durable copy of a `figures` record. */
export const COPY_PREFIX = 'copy.';

/** The sum of the figures of all processes in the period that starts at `minute`. */
export interface Period extends FigurePart {
  /** The last minute that the sum includes. */
  readonly through: number;
  /** True if no worker reported on some minute after `startedAt`. */
  readonly hasGap?: boolean;
}

/** The stored order of a row's counters. New counters are appended. */
const COUNTERS = [
  'done',
  'failed',
  'died',
  'rateLimitedMs',
  'timedRuns',
  'ranMs',
  'discarded',
  'undone',
  'expired',
  'longestQuietMs',
] as const;
type StoredRow = [queue: string, type: string, longestWaitMs: number, runs: number[], ...counters: number[]];

export function periodStart(range: keyof typeof RANGES, minute: number): number {
  return minute - (minute % RANGES[range].minutes);
}

export function periodName(range: LongRange, minute: number): string {
  return `${range}.${namePrefix(minute)}`;
}

/** Reads the period that contains `fromMinute` and all later ones, by their first minute. */
export async function readPeriods(storage: StorageAdapter, range: LongRange, fromMinute = 0): Promise<Map<number, ParsedRecord<Period>>> {
  const start = periodStart(range, fromMinute);
  const after = start > 0 ? periodName(range, start - 1) : undefined;
  const records = await readRecords<Omit<Period, 'rows'> & { rows: StoredRow[] }>(storage, KINDS.history, after, undefined, `${range}.`);
  return new Map(
    records
      .filter(({ value }) => Array.isArray(value.rows) && value.rows.every((row) => Array.isArray(row?.[3])))
      .map(({ value, ...record }) => [value.minute, { ...record, value: { ...value, rows: value.rows.map(decodeRow) } }]),
  );
}

/** Reads the copies that stopping processes have left, by the names of their originals. */
export async function readCopies(storage: StorageAdapter): Promise<Map<string, FigurePart>> {
  const records = await readRecords<FigurePart>(storage, KINDS.history, undefined, undefined, COPY_PREFIX);
  return new Map(records.filter(({ value }) => isPart(value)).map(({ name, value }) => [name.slice(COPY_PREFIX.length), value]));
}

/** Any worker's token can write figures, and one malformed record must not block the history. */
export function isPart({ minute, rows }: FigurePart): boolean {
  return Number.isInteger(minute) && Array.isArray(rows) && rows.every((row: FigureRow | null) => row?.runs != null);
}

/** Returns when the figures of workers start in these parts. It is Infinity if there are none. */
export function firstReportAt(parts: readonly FigurePart[]): number {
  return parts.reduce(
    (first, { minute, hasWorkers, startedAt = minute * MINUTE_MS }) => (hasWorkers ? Math.min(first, startedAt) : first),
    Infinity,
  );
}

/**
 * Lists the minutes up to `last` that are newer than the sums, and on which no worker has reported. An idle minute is not added to a sum,
 * so this can only be decided while its figures have not expired.
 */
export function missingMinutes(sums: readonly Period[], parts: readonly FigurePart[], after: number, last: number): number[] {
  const first = Math.max(after, ...sums.map(({ through }) => through).filter((through) => through <= last)) + 1;
  const reported = new Set(parts.filter(({ hasWorkers }) => hasWorkers).map(({ minute }) => minute));
  return Array.from({ length: last - first + 1 }, (_, i) => first + i).filter((minute) => !reported.has(minute));
}

/** Adds the counts of `row` to `sum`, and returns `sum`. */
export function addRow(sum: FigureRow, row: FigureRow): FigureRow {
  for (const counter of COUNTERS) {
    const value = row[counter];
    if (value) sum[counter] = counter === 'longestQuietMs' ? Math.max(sum[counter] ?? 0, value) : (sum[counter] ?? 0) + value;
  }
  sum.longestWaitMs = Math.max(sum.longestWaitMs, row.longestWaitMs);
  addRuns(sum, row);
  return sum;
}

export function addRuns(sum: FigureRow, row: FigureRow): void {
  for (const [bucket, count] of Object.entries(row.runs)) sum.runs[Number(bucket)] = (sum.runs[Number(bucket)] ?? 0) + count;
}

export function countRuns({ runs }: FigureRow): number {
  return Object.values(runs).reduce((sum, count) => sum + count, 0);
}

/** Returns the record for the sum of the parts. If it would be too large, the rows with the fewest runs are merged into one without names. */
export function encodePeriod(minute: number, through: number, parts: readonly FigurePart[], hasGap?: boolean): string {
  const sums = new Map<string, FigureRow>();
  for (const row of parts.flatMap(({ rows }) => rows)) {
    const key = `${row.queue} ${row.type}`;
    sums.set(key, addRow(sums.get(key) ?? emptyRow(row.queue, row.type), row));
  }
  const rows = [...sums.values()].sort((a, b) => countRuns(b) - countRuns(a));
  const hasWorkers = parts.some((part) => part.hasWorkers);
  const starts = parts.reduce((sum, part) => sum + (part.starts ?? 0), 0);
  const startedAt = hasWorkers ? firstReportAt(parts) : undefined;
  for (;;) {
    const text = JSON.stringify({ minute, through, hasWorkers, startedAt, hasGap, starts, rows: rows.map(encodeRow) });
    if (rows.length <= 2 || Buffer.byteLength(text) <= LIMITS.recordBytes) return text;
    rows.push(rows.splice(Math.floor(rows.length * 0.9) - 1).reduce(addRow, emptyRow('', '')));
  }
}

function encodeRow(row: FigureRow): StoredRow {
  const counters = COUNTERS.map((counter) => rounded(row[counter] ?? 0));
  return [
    row.queue,
    row.type,
    Math.round(row.longestWaitMs),
    withoutTrailingZeros(bucketCounts(row.runs)),
    ...withoutTrailingZeros(counters),
  ];
}

/** Keeps three decimals, because many handlers take less than a millisecond. */
export function rounded(value: number): number {
  return Math.round(value * 1000) / 1000;
}

function withoutTrailingZeros(values: readonly number[]): number[] {
  return values.slice(0, values.findLastIndex((value) => value !== 0) + 1);
}

function decodeRow([queue, type, longestWaitMs, runs, ...counters]: StoredRow): FigureRow {
  const row = emptyRow(queue, type);
  row.longestWaitMs = longestWaitMs;
  for (const [bucket, count] of runs.entries()) if (count > 0) row.runs[bucket] = count;
  for (const [i, counter] of COUNTERS.entries()) if (counters[i]) row[counter] = counters[i];
  return row;
}

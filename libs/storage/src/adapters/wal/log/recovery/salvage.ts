import type { Clock } from '../../../../runtime/clock.js';
import { InvalidArgumentError } from '../../../../contract/errors.js';
import { unavailable } from './damage.js';
import { segmentName, sortFolder } from '../segments/file-names.js';
import { errorCode, type FileSystem } from '../disk/file-system.js';
import { lastSegmentIn } from '../disk/folder-lock.js';
import { findingsOf, segmentsOf, type Finding } from './inspection.js';
import { readHeader } from '../segments/segment-reader.js';
import { WriteAheadLog } from '../write-ahead-log.js';

export interface SalvageOptions {
  fs: FileSystem;
  clock: Clock;
  from: string;
  /** A directory that does not exist or contains no log. */
  to: string;
  segmentBytes: number;
}

export interface Loss {
  file: string;
  offset: number;
  /** The size of the damage, or 0 if the bytes are absent because a file is missing or truncated. */
  bytes: number;
  /** The number of the first lost record, if it is known. */
  record?: number;
  /** How many records were lost, which can be 0. It is undefined at the end of the log, where the number is unknown. */
  count?: number;
}

export interface SalvageReport {
  records: number;
  lost: Loss[];
}

/**
 * Copies every intact record to a new log, continuing past any damage, and lists what was lost. Nothing in `from` is changed. The new log's
 * epochs are above all that the old log can have issued. Resolves when the new log is durable and closed.
 */
export async function salvageLog({ fs, clock, from, to, segmentBytes }: SalvageOptions): Promise<SalvageReport> {
  await assertNoLog(fs, to);
  const log = await WriteAheadLog.open(
    {
      dir: to,
      fs,
      clock,
      segmentBytes,
      fsync: 'interval',
      isSalvageTarget: true,
      lastEpochFloor: await highestFloor(fs, from),
      preamble: () => '',
      onStateChange: () => undefined,
      warn: () => undefined,
    },
    { records: () => undefined },
  );
  return copyInto(log, fs, from).finally(() => log.close());
}

async function copyInto(log: WriteAheadLog, fs: FileSystem, from: string): Promise<SalvageReport> {
  const losses = await lossesOf(fs, from);
  let records = 0;
  for await (const finding of findingsOf(fs, from)) {
    losses.add(finding);
    if (finding.kind === 'bad' || finding.lines.length === 0) continue;
    records += finding.lines.length;
    // Awaiting each write keeps only one batch in memory. With `enqueue`, a full disk causes an error instead of a wait.
    await log.append(`${finding.lines.join('\n')}\n`, 'enqueue').written();
  }
  const newest = (await segmentsOf(fs, from)).at(-1) ?? 0;
  if ((await lastSegmentIn(fs, from)).segment > newest) losses.endsBefore(newest + 1);
  return { records, lost: losses.all() };
}

async function lossesOf(fs: FileSystem, dir: string): Promise<Losses> {
  const [oldest] = await segmentsOf(fs, dir);
  if (oldest === undefined) return new Losses(1, 1);
  const header = await readHeader(fs, dir, oldest);
  return new Losses(oldest, typeof header === 'string' ? undefined : header.firstRecord);
}

/** Works out which records are missing from the numbers of the records around each gap. */
class Losses {
  readonly #found: Loss[] = [];
  /** The damaged ranges since the last intact batch. */
  #open: Loss[] = [];
  #nextRecord: number | undefined;
  #cleaned = 0;

  /** @param firstRecord The first record of the oldest segment. If its header is damaged, this is known only for segment 1. */
  constructor(
    private readonly oldest: number,
    private readonly firstRecord = oldest === 1 ? 1 : undefined,
  ) {
    this.#nextRecord = firstRecord;
  }

  /** Call this after the last finding, because later batches record which segments were deleted by compaction. */
  all(): Loss[] {
    if (this.oldest <= this.#cleaned + 1) return this.#found;
    const missing = { file: segmentName(this.#cleaned + 1), offset: 0, bytes: 0 };
    if (this.#cleaned > 0 || this.firstRecord === undefined) return [missing, ...this.#found];
    return [{ ...missing, record: 1, count: this.firstRecord - 1 }, ...this.#found];
  }

  add(finding: Finding): void {
    const { file, offset } = finding;
    if (finding.kind === 'bad') {
      this.#record({ file, offset, bytes: finding.bytes, record: this.#nextRecord });
      return;
    }
    this.#cleaned = Math.max(this.#cleaned, finding.cleaned ?? 0);
    const { first, count } = finding.batch;
    if (this.#nextRecord !== undefined && first < this.#nextRecord) {
      // This file is older than the previous one, so it reveals nothing about what followed that file.
      this.#open = [];
      this.#nextRecord = Math.max(this.#nextRecord, first + count);
      return;
    }
    const missing = this.#nextRecord === undefined ? undefined : first - this.#nextRecord;
    if (missing !== undefined && missing > 0 && this.#open.length === 0) this.#record({ file, offset, bytes: 0, record: first - missing });
    // If there are several damaged ranges between two intact batches, all lost records are attributed to the first.
    if (missing !== undefined) for (const [index, loss] of this.#open.entries()) loss.count = index === 0 ? missing : 0;
    this.#open = [];
    this.#nextRecord = first + count;
  }

  /** Records that this segment and all later ones are missing. */
  endsBefore(segment: number): void {
    this.#record({ file: segmentName(segment), offset: 0, bytes: 0, record: this.#nextRecord });
  }

  #record(loss: Loss): void {
    this.#found.push(loss);
    this.#open.push(loss);
  }
}

async function highestFloor(fs: FileSystem, dir: string): Promise<number> {
  const floors = [0];
  for (const segment of await segmentsOf(fs, dir)) {
    const header = await readHeader(fs, dir, segment);
    if (typeof header !== 'string') floors.push(header.epochFloor);
  }
  return Math.max(...floors);
}

export async function assertNoLog(fs: FileSystem, dir: string): Promise<void> {
  const names = await fs.list(dir).catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') return [];
    throw unavailable(`Cannot read ${dir}`, error);
  });
  if (sortFolder(names).segments.length > 0) throw new InvalidArgumentError('to', `${dir} already contains a log`);
}

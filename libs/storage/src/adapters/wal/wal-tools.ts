import { realpath } from 'node:fs/promises';
import path from 'node:path';
import { InvalidArgumentError, systemClock } from '../../contract/index.js';
import { unavailable } from './log/damage.js';
import { segmentName, sortFolder } from './log/file-names.js';
import { errorCode } from './log/file-system.js';
import { lastSegmentIn, lockWritersOut } from './log/folder-lock.js';
import { findingsOf, verifyLog, type Finding, type LogVerdict } from './log/inspection.js';
import { nodeFileSystem } from './log/node-file-system.js';
import { salvageLog, type Loss, type SalvageReport } from './log/salvage.js';
import { readMarker as read, writeMarker as write, type MigratedMarker } from './log/migrated-marker.js';
import { RecordDecoder } from './record-codec.js';
import { fieldsOf } from './record-line.js';
import { DEFAULT_SEGMENT_BYTES } from './journal.js';

/*
 * Offline tools for a data directory that no orchd process is using. `verify`, `dump` and `salvage` never change that directory. They
 * reject with `invalid_argument` if it is missing or contains no log, `storage_locked` if it is in use, and `storage_unavailable` if it
 * cannot be read.
 */

export { fieldsOf };
export type { LogVerdict, Loss };
export type WholeBatch = Extract<Finding, { kind: 'batch' }>;
export type BadPlace = Extract<Finding, { kind: 'bad' }>;

/** Checks the log and reports what the next start would find. */
export async function verify(dir: string): Promise<LogVerdict> {
  const release = await lockForReading(dir);
  try {
    return await verdictOf(dir);
  } finally {
    await release();
  }
}

/** Yields every batch and every damaged range, in log order. Only one segment is in memory at a time. */
export async function* dump(dir: string): AsyncGenerator<WholeBatch | BadPlace> {
  const release = await lockForReading(dir);
  try {
    yield* findingsOf(nodeFileSystem, dir);
  } finally {
    await release();
  }
}

interface Salvaged extends SalvageReport {
  readonly before: LogVerdict;
  /** The verdict on the new log. It is `damaged` if the log has records that only a newer orchd can read. */
  readonly after: LogVerdict;
}

/**
 * Copies every intact record to a new log in `to`, which must be outside `dir` and must not contain a log. Resolves when the new log is
 * durable and closed. After a rejection, `to` may contain part of the log.
 */
export async function salvage(dir: string, to: string): Promise<Salvaged> {
  const release = await lockForReading(dir);
  try {
    await assertApart(dir, to);
    const before = await verdictOf(dir);
    const report = await salvageLog({ fs: nodeFileSystem, clock: systemClock, from: dir, to, segmentBytes: DEFAULT_SEGMENT_BYTES });
    return { ...report, before, after: await verdictOf(to) };
  } finally {
    await release();
  }
}

/** Resolves with a function that releases the lock. */
async function lockForReading(dir: string): Promise<() => Promise<void>> {
  await assertHoldsLog(dir);
  return lockWritersOut(nodeFileSystem, dir);
}

/** Rejects with `invalid_argument` if the directory is missing or contains no log. */
export async function assertHoldsLog(dir: string): Promise<void> {
  const names = await nodeFileSystem.list(dir).catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') throw new InvalidArgumentError('dir', `${dir} does not exist`);
    if (errorCode(error) === 'ENOTDIR') throw new InvalidArgumentError('dir', `${dir} is not a directory`);
    throw unavailable(`Cannot read ${dir}`, error);
  });
  // If LOCK shows that a boot wrote here, the segments are missing, and the verdict will report that.
  if (sortFolder(names).segments.length > 0 || (await lastSegmentIn(nodeFileSystem, dir)).boot > 0) return;
  throw new InvalidArgumentError('dir', `${dir} contains no log: there is no file like ${segmentName(1)}`);
}

/** Rejects with `invalid_argument` if `to` is `dir` or is inside it. */
export async function assertApart(dir: string, to: string): Promise<void> {
  if (await isInside(dir, to)) throw new InvalidArgumentError('to', `${to} is inside ${dir}, which must not be changed`);
}

export function readMarker(dir: string): Promise<MigratedMarker | null> {
  return read(nodeFileSystem, dir);
}

/** Resolves when the marker is durable. */
export function writeMarker(dir: string, marker: MigratedMarker): Promise<void> {
  return write(nodeFileSystem, dir, marker);
}

/** Decodes each record too, because a start also fails on records that this version does not know. */
function verdictOf(dir: string): Promise<LogVerdict> {
  const decoder = new RecordDecoder();
  return verifyLog(nodeFileSystem, dir, (record) => decoder.decode(record));
}

async function isInside(dir: string, to: string): Promise<boolean> {
  const relative = path.relative(await realpath(dir), await resolveRealPath(to));
  return relative !== '..' && !relative.startsWith(`..${path.sep}`);
}

/** Returns the real path of a directory that may not exist yet. */
async function resolveRealPath(folder: string): Promise<string> {
  const full = path.resolve(folder);
  try {
    return await realpath(full);
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw unavailable(`Cannot read ${folder}`, error);
    return path.join(await resolveRealPath(path.dirname(full)), path.basename(full));
  }
}

// The outcome of a removed job is kept in shared records for the processes that wait for it (ADR 0059).
import {
  hasCode,
  LIMITS,
  type Clock,
  type JobRecord,
  type RecordChange,
  type SharedRecord,
  type StorageAdapter,
} from '@orchd/storage/core';
import { usableBytes } from '@orchd/storage/internal';
import { isTransient } from '../backoff/storage-retry.js';
import { jobWith, parseStored, type Job } from '../job/job.js';
import { assertDecrypted } from '../job/unreadable.js';
import { markOf } from './marks.js';

/** An outcome is kept until the deadline of its wait, within these bounds. */
export const KEEP_MS = 60_000;
export const MAX_KEEP_MS = 3_600_000;

const KIND = 'outcome';
/** A burst of large results would otherwise fill the connection, until its calls time out. */
const PARTS_AT_ONCE = 4;
const NO_LOG: readonly string[] = [];

/** How a delivery finishes its job. The result is JSON. */
export type Ending = ({ readonly state: 'done' } | Pick<Job, 'state' | 'attempts' | 'error'>) & { readonly result?: string | null };

/** A finished job without its payload. It is made before the job is settled, so it is valid only once the storage no longer has the job. */
export interface Outcome {
  readonly job: Job;
  /** It is still JSON, so that each reader gets its own copy. */
  readonly result: string | null;
  /** The token of the job's mark. */
  readonly token?: string | undefined;
  /** When the job finished, on the monotonic clock of this process. */
  readonly atMs: number;
}

export function outcomeOf(record: JobRecord, { result = null, ...ending }: Ending, clock: Clock): Outcome {
  const job = Object.assign(jobWith(record, null, null), ending, { progress: null, log: NO_LOG, finishedAt: clock.wallMs() });
  return { job, result, token: markOf(record)?.token, atMs: clock.monoMs() };
}

export function withResult({ job, result }: Outcome): Job {
  return { ...job, result: result === null ? null : parseStored(result) };
}

/** Resolves with the names of the records. */
export async function keepOutcome(storage: StorageAdapter, outcome: Outcome, ttlMs: number, clock: Clock): Promise<string[]> {
  const { job, result, token, atMs } = outcome;
  // Base64 can be split anywhere, and has one byte per character.
  const text = Buffer.from(JSON.stringify({ job, result, token, agoMs: Math.floor(clock.monoMs() - atMs) })).toString('base64');
  const partBytes = usableBytes(storage.capabilities, LIMITS.recordBytes);
  const count = Math.ceil(text.length / partBytes);
  const parts = Array.from({ length: count }, (_, i) => ({
    kind: KIND,
    name: `${job.id} ${job.createdAt} ${job.epoch} ${count} ${String(i).padStart(4, '0')}`,
    text: text.slice(i * partBytes, (i + 1) * partBytes),
    ttlMs: Math.ceil(ttlMs),
  }));
  // A full disk rejects a durable record, but accepts one that is kept in memory.
  const write = (part: RecordChange): Promise<boolean> =>
    storage.changeRecord({ ...part, durable: true }).catch((error: unknown) => {
      if (isOutage(error)) throw error;
      return storage.changeRecord(part);
    });
  for (let at = 0; at < count; at += PARTS_AT_ONCE) await Promise.all(parts.slice(at, at + PARTS_AT_ONCE).map(write));
  return parts.map(({ name }) => name);
}

/** Whether the storage did not answer. Unlike a full disk, that also holds up the removal of a job. */
export function isOutage(error: unknown): boolean {
  return isTransient(error) && !hasCode(error, 'storage_full');
}

export function discardOutcome(storage: StorageAdapter, names: readonly string[]): Promise<unknown> {
  return Promise.allSettled(names.map((name) => storage.changeRecord({ kind: KIND, name, text: null })));
}

/**
 * Resolves with the outcome of the last delivery of each job that has had this id, newest first, once all of its parts are stored.
 *
 * @param createdAt selects one of those jobs
 */
export async function keptOutcomes(storage: StorageAdapter, id: string, createdAt: number | undefined, clock: Clock): Promise<Outcome[]> {
  // A slow reply must not make the outcome of an earlier job look recent, so its age counts from the request.
  const sentAtMs = clock.monoMs();
  const records = await storage.listRecords(KIND, { prefix: createdAt === undefined ? `${id} ` : `${id} ${createdAt} ` });
  const jobs = new Map<number, { epoch: number; count: number; parts: SharedRecord[] }>();
  for (const record of records) {
    const [, created = 0, epoch = 0, count = 0] = record.name.split(' ').map(Number);
    if (epoch > (jobs.get(created)?.epoch ?? -1)) jobs.set(created, { epoch, count, parts: [] });
    if (epoch === jobs.get(created)?.epoch) jobs.get(created)!.parts.push(record);
  }
  return [...jobs.values()].reverse().flatMap(({ count, parts }) => {
    if (parts.length !== count) return [];
    for (const { text } of parts) assertDecrypted(`the outcome of job ${id}`, text);
    const json = Buffer.from(parts.map(({ text }) => text).join(''), 'base64').toString();
    const { job, result, token, agoMs = 0 } = Object(parseStored(json)) as Outcome & { agoMs?: number };
    return job?.id === id ? [{ job, result, token, atMs: sentAtMs - parts[0]!.ageMs - agoMs }] : [];
  });
}

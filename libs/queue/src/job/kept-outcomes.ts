// The outcome of a removed job that another process waits for is kept briefly in shared records (ADR 0059).
import { LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { parseStored, type Job } from './job.js';
import { KEEP_MS, withResult, type RemovedJob } from './removed-jobs.js';

const KIND = 'outcome';

/** Resolves with a function that deletes the records again. Neither rejects, because a wait must not make a job fail. */
export async function keepOutcome(storage: StorageAdapter, { job, result }: RemovedJob): Promise<() => Promise<unknown>> {
  // Base64 can be split anywhere, and has one byte per character.
  const text = Buffer.from(JSON.stringify({ job, result })).toString('base64');
  const count = Math.ceil(text.length / LIMITS.recordBytes);
  const parts = Array.from({ length: count }, (_, i) => ({
    kind: KIND,
    name: `${job.id} ${job.createdAt} ${job.epoch} ${count} ${String(i).padStart(4, '0')}`,
    text: text.slice(i * LIMITS.recordBytes, (i + 1) * LIMITS.recordBytes),
  }));
  await Promise.allSettled(parts.map((part) => storage.changeRecord({ ...part, ttlMs: KEEP_MS })));
  return () => Promise.allSettled(parts.map((part) => storage.changeRecord({ ...part, text: null })));
}

/**
 * Resolves with the finished job of the latest delivery, once all of its parts are stored.
 *
 * @param seen the last read of the job. It rules out earlier deliveries, and earlier jobs with the same id.
 */
export async function keptOutcome(storage: StorageAdapter, id: string, seen: JobRecord | null): Promise<Job | undefined> {
  const records = await storage.listRecords(KIND, { prefix: seen === null ? `${id} ` : `${id} ${seen.createdAt} ` });
  const parts = records.map(({ name, text }) => {
    const [epoch, count] = name.split(' ').slice(-3).map(Number);
    return { epoch: epoch!, count, text };
  });
  const lastEpoch = Math.max(seen?.epoch ?? 0, ...parts.map(({ epoch }) => epoch));
  const latest = parts.filter(({ epoch }) => epoch === lastEpoch);
  if (latest.length !== latest[0]?.count) return undefined;
  const json = Buffer.from(latest.map(({ text }) => text).join(''), 'base64').toString();
  return withResult(parseStored(json) as RemovedJob);
}

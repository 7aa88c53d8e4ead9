// Encrypts new jobs. Their fingerprints depend on a key, so recognizing a repeat needs the key of the job that is stored (R11).
import { hasCode, InvalidArgumentError, LIMITS, OrchdError } from '../contract/index.js';
import type { JobMeta, JobRecord, NewJob, StorageAdapter } from '../contract/index.js';
import { checkMeta } from '../contract/checks/new-job.js';
import { checkText } from '../contract/checks/value-checks.js';
import type { Cipher } from './cipher.js';
import { keyIdOf, NO_KEY } from './ciphertext.js';

/** The hidden metadata entry with the id of the key of a job's fingerprint. It is left out if the job has no room for it. */
export const KEY_ENTRY = 'orchd:key';

export function keyedEnqueue(adapter: StorageAdapter, cipher: Cipher): StorageAdapter['enqueue'] {
  const ownKeyId = cipher.keyIds[0]!;
  const hasRoom = (meta: JobMeta = {}): boolean => adapter.capabilities.meta === true && Object.keys(meta).length < LIMITS.metaEntries;

  function encrypt(job: NewJob, index: number, batch: readonly NewJob[]): NewJob {
    try {
      checkText('payload', job.payload);
      if (job.fingerprint != null) checkText('fingerprint', job.fingerprint);
      const meta = job.meta === undefined ? undefined : checkMeta(job.meta);
      return { ...job, meta, payload: cipher.encrypt('payload', job.payload, LIMITS.text) };
    } catch (error) {
      throw batch.length > 1 && error instanceof InvalidArgumentError ? error.inBatch(index) : error;
    }
  }

  function withKey(job: NewJob, keyId: string): NewJob {
    if (job.fingerprint == null || keyId === NO_KEY) return job;
    const meta = hasRoom(job.meta) ? { ...job.meta, [KEY_ENTRY]: keyId } : job.meta;
    return { ...job, meta, fingerprint: cipher.fingerprint(job.fingerprint, keyId) };
  }

  /** Resolves with the keys under which the request could match a stored job, the most likely one first. */
  async function candidatesFor(job: NewJob): Promise<string[]> {
    const stored = job.fingerprint == null ? undefined : await findStored(adapter, job);
    if (stored === undefined) return [ownKeyId];
    const keyId = stored.meta?.[KEY_ENTRY];
    if (keyId !== undefined && cipher.keyIds.includes(keyId)) return [keyId];
    if (keyId !== undefined) {
      const problem = `It may be the same request, but comparing them needs the key ${keyId}, which is not in encryptionKeys`;
      throw new OrchdError('conflict', `job ${stored.id} already has this id or dedupe key. ${problem}`);
    }
    if (hasRoom(stored.meta)) return [NO_KEY];
    // The payload has the same key as the fingerprint, unless the job has been edited or emptied.
    const likely = keyIdOf(stored.payload) ?? NO_KEY;
    const usable = new Set([...cipher.keyIds, NO_KEY]);
    return usable.delete(likely) ? [likely, ...usable] : [...usable];
  }

  return async (jobs, options) => {
    // The adapter rejects such a batch, without the cost of encrypting it.
    if (!Array.isArray(jobs) || jobs.length > LIMITS.batch) return adapter.enqueue(jobs, options);
    const encrypted = jobs.map(encrypt);
    const send = (keyIdAt: (index: number) => string): ReturnType<StorageAdapter['enqueue']> =>
      adapter.enqueue(
        encrypted.map((job, i) => withKey(job, keyIdAt(i))),
        options,
      );
    try {
      return await send(() => ownKeyId);
    } catch (conflict) {
      if (!hasCode(conflict, 'conflict')) throw conflict;
      const candidates = await Promise.all(encrypted.map(candidatesFor));
      for (let round = 0; candidates.some((ids) => round < ids.length); round++) {
        const keyIds = candidates.map((ids) => ids[round] ?? ids[0]!);
        if (keyIds.every((keyId) => keyId === ownKeyId)) continue;
        try {
          return await send((i) => keyIds[i]!);
        } catch (error) {
          if (!hasCode(error, 'conflict')) throw error;
        }
      }
      throw conflict;
    }
  };
}

async function findStored(adapter: StorageAdapter, { id, dedupeKey }: NewJob): Promise<JobRecord | undefined> {
  // An adapter that cannot look up a dedupe key returns empty pages until it reaches the job.
  for (let cursor: string | null | undefined; dedupeKey != null && cursor !== null;) {
    const page = await adapter.list({ dedupeKey, cursor });
    if (page.jobs.length > 0) return page.jobs[0];
    cursor = page.nextCursor;
  }
  return id === undefined ? undefined : ((await adapter.get(id)) ?? undefined);
}

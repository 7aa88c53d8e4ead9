// A target records that jobs are still arriving, because the source and its marker may no longer be configured when the target is used.
import { hash } from 'node:crypto';
import type { StorageAdapter } from '../contract/index.js';

const KIND = 'migration-unfinished';
/** Abandoning a move does not connect to its target, so the record has to expire. */
const TTL_MS = 7 * 24 * 3_600_000;

export async function recordMove(target: StorageAdapter, from: string, state: 'started' | 'finished'): Promise<void> {
  const change = state === 'started' ? { text: from, ttlMs: TTL_MS } : { text: null };
  await target.changeRecord({ kind: KIND, name: hash('sha1', from), durable: true, ...change });
}

/** Resolves with a warning if a move into this storage has not finished. */
export async function unfinishedMove(storage: StorageAdapter): Promise<string | undefined> {
  const [move] = storage.capabilities.records ? await storage.listRecords(KIND, { limit: 1 }) : [];
  return (
    move && `the move from ${move.text} has not finished, so jobs are missing. If it was interrupted, run its orchd migrate command again`
  );
}

// Passes the return value of a child's `onCancel` to its parent. FORMAT.md describes where it is stored.
import { hasCode, LIMITS, type JobRecord, type StorageAdapter, type StoredSignal } from '@orchd/storage/core';
import { CLEAN_UP_RESULT_SIGNAL } from '@orchd/storage/internal';
import { parseStored } from '../../job/job.js';
import { firstSaved, type SavedEntry, readSignals } from './saved-values.js';

/** The rest of a parent's signals is left to the application and to operators. */
const MAX_SIGNALS = LIMITS.signals / 2;
/** The parent has finished or is gone, there is no room, or the service is too old to allow the signal. */
const NO_SIGNAL = ['already_finished', 'not_found', 'conflict', 'storage_full', 'forbidden'] as const;

/** Saves the JSON on a child that is about to finish its clean-up, and sends a copy to its parent. It can be repeated. */
export async function saveCleanUpResult(storage: StorageAdapter, child: JobRecord, json: string): Promise<void> {
  // This write comes first, because it stops a worker that has lost its lease.
  await storage.save(child, valueName(child.id), json);
  if (!storage.capabilities.signals || (await signalHeads(storage, child.parent!)).length >= MAX_SIGNALS) return;
  await storage.signal(child.parent!, CLEAN_UP_RESULT_SIGNAL, json, { key: `${child.id} ${child.epoch}` }).catch((error: unknown) => {
    if (!NO_SIGNAL.some((code) => hasCode(error, code))) throw error;
  });
}

/** Sets the `value` of each cancelled child to the result of its clean-up. The caller must hold the parent's lease. */
export async function withCleanUpResults(storage: StorageAdapter, parent: JobRecord, children: SavedEntry[]): Promise<SavedEntry[]> {
  if (!storage.capabilities.cleanUps || !children.some(({ state }) => state === 'cancelled')) return children;
  const heads = storage.capabilities.signals ? await signalHeads(storage, parent.id) : [];
  const isFull = heads.length >= MAX_SIGNALS;
  // If a crash has repeated a clean-up, its last result applies.
  const seqs = new Map(heads.filter(({ name }) => name === CLEAN_UP_RESULT_SIGNAL).map(({ key, seq }) => [key?.split(' ')[0], seq]));
  const complete = async (child: SavedEntry): Promise<SavedEntry> => {
    if (child.state !== 'cancelled') return child;
    const seq = seqs.get(child.name);
    const json = seq ? (await readSignals(storage, parent.id, { seq }))[0]?.text : await copyFromChild(storage, parent, child.name, isFull);
    if (json) return { ...child, value: parseStored(json) };
    return json === undefined && isFull ? { ...child, omitted: true } : child;
  };
  return Promise.all(children.map(complete));
}

/**
 * Reads a result that has no signal, and keeps it for the parent's later deliveries. Resolves with an empty string if there is no result, and
 * with undefined if the child was deleted before the first read.
 */
async function copyFromChild(storage: StorageAdapter, parent: JobRecord, id: string, keepsEmpty: boolean): Promise<string | undefined> {
  const name = valueName(id);
  const [kept, json = ''] = await Promise.all([savedText(storage, parent.id, name), savedText(storage, id, name)]);
  if (kept || (json === '' && !keepsEmpty)) return kept ?? '';
  // An unrelated job may have reused the id of a deleted child.
  if ((await storage.get(id))?.parent !== parent.id) return kept;
  if (json !== kept) await storage.save(parent, name, json);
  return json;
}

function valueName(childId: string): string {
  return `${CLEAN_UP_RESULT_SIGNAL}:${childId}`;
}

async function savedText(storage: StorageAdapter, id: string, name: string): Promise<string | undefined> {
  const value = await firstSaved(storage, id, { of: 'steps', prefix: name });
  return value?.name === name ? (value.text ?? '') : undefined;
}

function signalHeads(storage: StorageAdapter, id: string): Promise<StoredSignal[]> {
  return storage.signals(id, { brief: true, limit: LIMITS.signals });
}

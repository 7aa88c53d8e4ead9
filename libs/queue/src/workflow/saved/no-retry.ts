// Records that the work of a job was started over or undone, so that a bulk retry does not repeat it (rule W4).
// The fact is a signal with a `NoRetry` as its value, so it moves with its job and outlives the copy or the parent.
import { hasCode, LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { NO_RETRY_SIGNAL } from '@orchd/storage/internal';
import { getRelative } from '../../job/paced-reads.js';
import { parseStored } from '../../job/job.js';
import { idPrefix } from './child-ids.js';
import { RESERVED_PREFIXES } from './reserved.js';
import { firstSaved, savedValues, readSignals } from './saved-values.js';

/** A clean-up saves this value before `onCancel` is called. */
export const ACTED_ON_ALL = `${RESERVED_PREFIXES.actedOn}all`;
/** A parent's value with this text, which 1.x stored, applies only to the children that have saved steps. An empty text applies to all. */
const WITH_STEPS = 'with-steps';
/** The job is cancelled or gone, it has too many signals, the storage has none, or the token may not send one. */
const NO_SIGNAL = ['already_finished', 'not_found', 'conflict', 'invalid_argument', 'forbidden'] as const;

/** Why a bulk retry skips a job. */
export interface NoRetry {
  /** See `SkipReason`. */
  readonly reason: 'started_over' | 'parent_acted' | 'cleaned_up';
  /** With `started_over`, the id of the copy of the job or of its ancestor. The copy may have been pruned since. */
  readonly copy?: string;
}

/** A job gets at most one copy each time that it finishes, so a repeated call or a second operator cannot run the work twice. */
export function copyKey({ id, finishedAt }: JobRecord): string {
  return `start-over:${id}:${finishedAt}`;
}

/**
 * Records that a running parent has acted on the failures among its children. It can be repeated, and then costs one read.
 *
 * @param name the name of a `ctx.children` call, null for the children that the job was enqueued with, or undefined for all that it has now
 */
export async function markChildrenActedOn(storage: StorageAdapter, parent: JobRecord, name?: string | null): Promise<void> {
  const prefix = typeof name === 'string' ? idPrefix(parent, name) : '';
  const key = name === undefined ? ACTED_ON_ALL : actedOnKey(parent, prefix);
  if ((await savedText(storage, parent, key)) === '') return;
  const selects = (id: string): boolean => name === undefined || actedOnKey(parent, id) === key;
  await markChildren(storage, parent, { reason: 'parent_acted' }, prefix, selects);
  // This value comes last, so that an interrupted call is repeated. It also covers the children that could not take the signal.
  if (storage.capabilities.steps) await storage.save(parent, key, '');
}

/** Whether {@link markChildrenActedOn} has been called with this name. */
export async function hasActedOnChildren(storage: StorageAdapter, parent: JobRecord, name: string | null): Promise<boolean> {
  return (await savedText(storage, parent, actedOnKey(parent, name === null ? '' : idPrefix(parent, name)))) !== null;
}

/** Marks a job, which must come from `get`, and its descendants that are not done. */
export async function markTree(storage: StorageAdapter, job: JobRecord, fact: NoRetry): Promise<void> {
  await storage.signal(job.id, NO_RETRY_SIGNAL, JSON.stringify(fact), { key: fact.copy ?? fact.reason }).catch((error: unknown) => {
    if (!NO_SIGNAL.some((code) => hasCode(error, code))) throw error;
  });
  if (job.children) await markChildren(storage, job, fact, '', () => true);
}

async function markChildren(
  storage: StorageAdapter,
  { id }: JobRecord,
  fact: NoRetry,
  prefix: string,
  selects: (id: string) => boolean,
): Promise<void> {
  // In this order, a child that finishes between the two reads appears in both instead of in neither.
  for (const kind of ['open', 'outcomes'] as const) {
    for await (const page of savedValues(storage, id, { of: kind, prefix, brief: true })) {
      const selected = page.filter(({ name, state }) => state !== 'done' && selects(name));
      const found = await Promise.all(selected.map(({ name }) => getRelative(storage, name)));
      // An unrelated job may have reused the id of a deleted child.
      const children = found.filter((child): child is JobRecord => child?.parent === id);
      await Promise.all(children.filter((child) => !child.children).map((child) => markTree(storage, child, fact)));
      // Subtrees take turns, which bounds the number of concurrent calls.
      for (const child of children) if (child.children) await markTree(storage, child, fact);
    }
  }
}

/** Resolves with the facts about the job itself, newest first. The copy's key and the parent's value stand in for a missing signal. */
export async function readNoRetry(storage: StorageAdapter, job: JobRecord, parent: JobRecord | null): Promise<NoRetry[]> {
  const { signals } = storage.capabilities;
  const marks = signals ? await readSignals(storage, job.id, { name: NO_RETRY_SIGNAL, limit: LIMITS.signals }) : [];
  if (marks.length > 0) return marks.map(({ text }) => Object(parseStored(text)) as NoRetry).reverse();
  if (job.state === 'done') return [];
  if (parent) return actedOnFacts(storage, job, await readActedOn(storage, job, parent));
  const copy = await findCopy(storage, job);
  return copy === undefined ? [] : [{ reason: 'started_over', copy }];
}

/** Resolves with the id of the copy that the job got after it last finished. */
export async function findCopy(storage: StorageAdapter, job: JobRecord): Promise<string | undefined> {
  // Without `filters`, each lookup would have to read all jobs.
  if (!storage.capabilities.filters || job.finishedAt === null) return undefined;
  const { jobs } = await storage.list({ dedupeKey: copyKey(job), limit: 1, brief: true });
  return jobs.find(({ dedupeKey }) => dedupeKey === copyKey(job))?.id;
}

/** Resolves with the text that the parent has saved, if any. All children with the same `actedOnKey` share it. */
export function readActedOn(storage: StorageAdapter, job: JobRecord, parent: JobRecord): Promise<string | null> {
  return savedText(storage, parent, actedOnKey(parent, job.id));
}

/** Resolves with what the text from `readActedOn` means for this child. */
export async function actedOnFacts(storage: StorageAdapter, { id }: JobRecord, text: string | null): Promise<NoRetry[]> {
  if (text === null || (text === WITH_STEPS && (await savedText(storage, { id }, 'step')) === null)) return [];
  return [{ reason: 'parent_acted' }];
}

/** The name of the parent's value for the call that created this child. */
export function actedOnKey(parent: JobRecord, childId: string): string {
  return `${RESERVED_PREFIXES.actedOn}${childId.startsWith(idPrefix(parent, null)) ? childId.split('-').at(-2) : 'request'}`;
}

/** Resolves with null if the job has no value with this prefix. */
async function savedText(storage: StorageAdapter, { id }: Pick<JobRecord, 'id'>, prefix: string): Promise<string | null> {
  const value = storage.capabilities.steps && (await firstSaved(storage, id, { of: 'steps', prefix, maxBytes: LIMITS.savedBytes }));
  return value ? (value.text ?? '') : null;
}

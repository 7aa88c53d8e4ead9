import { InvalidArgumentError, LIMITS } from '@orchd/storage/core';
import type {
  JobState,
  SavedKind,
  SavedPage,
  SavedQuery,
  SavedValue,
  SignalQuery,
  StorageAdapter,
  StoredSignal,
} from '@orchd/storage/core';
import { isEncrypted, type BriefSavedQuery } from '@orchd/storage/internal';
import { parseStored } from '../../job/job.js';
import { assertDecrypted, ciphertextTest } from '../../job/unreadable.js';
import { readStep, stepKey, withoutReserved, type SavedAttempts, type SavedFailure, type StepKind } from './step-format.js';

/** Selects a page of `QueueService.saved`. */
export interface SavedListQuery {
  /** What to list: the values that the handler saved, the outcomes of finished children, or the open children. */
  readonly of: SavedKind;
  /** The `nextCursor` of the previous page. */
  readonly cursor?: string;
  /** Defaults to 100, and is at most 1,000. */
  readonly limit?: number;
  /** With `steps`, selects only the value of the step with this name, or of `cursor`, and returns it whole whatever its size. */
  readonly name?: string;
}

/** A value that a job's handler saved, or one of the job's children. */
export interface SavedEntry {
  /** The name that the handler gave, `cursor` for the value of `ctx.save`, or the id of the child. */
  readonly name: string;
  /** Which `ctx` method saved the value, or `child`. */
  readonly kind: StepKind | 'child';
  /** The state of a child. It is null for the other kinds. */
  readonly state: JobState | null;
  /**
   * The value of a step or cursor, or the result of a done child. A sleep has `{ until }` in epoch milliseconds, and `ctx.children` has
   * `{ count, until }`, where `until` is its timeout. It is null if there is no value.
   */
  readonly value: unknown;
  /** The error message of a dead child, or of a step whose failure is saved. It is null otherwise. */
  readonly error: string | null;
  /** True if `value` is null because it exceeds 64 KiB. Read a step's value by its `name`, and a child's result from the child. */
  readonly omitted?: true;
  /** The size of a step's omitted value. */
  readonly bytes?: number;
}

/** One page of saved values. A page can be shorter than the limit, and the last page can be empty. */
export interface SavedList {
  /** Steps are ordered by kind and name, and children by id. */
  readonly values: readonly SavedEntry[];
  /** Pass this as `cursor` to get the next page. It is null on the last page. */
  readonly nextCursor: string | null;
}

/** Resolves with a page for `QueueService.saved`. */
export async function listSaved(storage: StorageAdapter, id: string, query: SavedListQuery): Promise<SavedList> {
  if (query?.name !== undefined) return { values: await wholeValues(storage, id, query), nextCursor: null };
  const { values, nextCursor } = await savedPage(storage, id, { ...query, maxBytes: LIMITS.savedBytes, brief: undefined });
  return { values: query.of === 'steps' ? withoutReserved(values).flatMap(stepEntries) : values.map(toSavedEntry), nextCursor };
}

async function wholeValues(storage: StorageAdapter, id: string, { of, name }: SavedListQuery): Promise<SavedEntry[]> {
  if (of !== 'steps' || typeof name !== 'string') throw new InvalidArgumentError('name', 'must be a string, and applies only to steps');
  const keys = [stepKey('cursor', name), stepKey('step', name)];
  const values = await Promise.all(keys.map((prefix) => firstSaved(storage, id, { of, prefix })));
  return values.flatMap((value) => (value && keys.includes(value.name) ? withoutReserved([value]).flatMap(stepEntries) : []));
}

/** A forgotten failure, a step between its attempts and a version have no entry. */
function stepEntries({ name: key, text, omitted, bytes }: SavedValue): SavedEntry[] {
  const { name, kind, json } = readStep(key, text ?? '');
  const value = json === '' || omitted ? null : parseStored(json);
  if (kind === 'version' || (kind === 'attempts' && !(value as SavedAttempts | null)?.final)) return [];
  if (kind !== 'failure' && kind !== 'attempts')
    return [{ name, kind, state: null, value, error: null, ...(omitted && { omitted, bytes }) }];
  return value === null ? [] : [{ name, kind: 'step', state: null, value: null, error: (value as SavedFailure).error.message }];
}

/** Converts an open child, or the outcome of a finished one. */
export function toSavedEntry({ name, state, text, omitted }: SavedValue): SavedEntry {
  const value = state === 'done' && text !== null ? parseStored(text) : null;
  return { name, kind: 'child', state, value, error: state === 'dead' ? text : null, ...(omitted && { omitted }) };
}

/** Like `storage.saved`, but it also rejects in a process without keys if a value is encrypted. */
export async function savedPage(storage: StorageAdapter, id: string, query: BriefSavedQuery): Promise<SavedPage> {
  // An outcome can hold a result of many megabytes, which a brief query does not need.
  const page = await storage.saved(id, query.brief && query.of === 'outcomes' ? { ...query, maxBytes: LIMITS.savedBytes } : query);
  const suspects = query.brief ? [] : page.values.filter(({ text }) => isEncrypted(text));
  if (suspects.length === 0) return page;
  const isCiphertext = await ciphertextTest(storage);
  for (const { state, text } of suspects) if (state !== 'dead' || isCiphertext(text)) assertDecrypted(`a saved value of job ${id}`, text);
  return page;
}

/** Like `storage.signals`, but it also rejects in a process without keys if a signal is encrypted. */
export async function readSignals(storage: StorageAdapter, id: string, query: SignalQuery): Promise<StoredSignal[]> {
  const signals = await storage.signals(id, query);
  for (const { text } of signals) assertDecrypted(`a signal of job ${id}`, text);
  return signals;
}

/** Yields a job's steps or children, one page at a time. */
export async function* savedValues(storage: StorageAdapter, id: string, query: BriefSavedQuery): AsyncGenerator<readonly SavedValue[]> {
  for (let cursor: string | null = query.cursor ?? ''; cursor !== null;) {
    const page = await savedPage(storage, id, { ...query, cursor });
    yield page.values;
    cursor = page.nextCursor;
  }
}

/** Yields the names of a job's steps or the ids of its children, one page at a time. */
export async function* savedNames(storage: StorageAdapter, id: string, query: SavedQuery): AsyncGenerator<string[]> {
  for await (const values of savedValues(storage, id, { ...query, brief: true })) yield values.map(({ name }) => name);
}

/** Reads on after an empty page, because a page can be shorter than its limit. */
export async function firstSaved(storage: StorageAdapter, id: string, query: BriefSavedQuery): Promise<SavedValue | undefined> {
  const { values, nextCursor } = await savedPage(storage, id, { ...query, limit: 1 });
  return values[0] ?? (nextCursor === null ? undefined : firstSaved(storage, id, { ...query, cursor: nextCursor }));
}

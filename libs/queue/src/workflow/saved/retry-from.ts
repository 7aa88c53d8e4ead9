// What a retry from a step forgets, and how its request is stored. FORMAT.md describes the writes.
// Only the holder of a lease can change saved values, so the worker applies the request. The list of steps is stored after the retry. If it
// were stored before, and the call were then killed or lost a race, another operator's plain retry would forget those steps. An interrupted
// call therefore forgets nothing, although it can leave a plain retry. The job's log keeps the names of the forgotten steps. The check
// costs one read in each delivery of a job that was retried or has more than a page of values.
import { InvalidArgumentError, LIMITS, OrchdError, type JobRecord, type SavedValue, type StorageAdapter } from '@orchd/storage/core';
import { RETRY_FROM_SIGNAL } from '@orchd/storage/internal';
import { parseStored } from '../../job/job.js';
import { RESERVED } from './reserved.js';
import { firstSaved, savedValues } from './saved-values.js';
import { readStep, withoutReserved, type SavedAttempts, type StoredKind } from './step-format.js';
import { readNote, type StepNote } from './step-note.js';

const STEP_KINDS: readonly StoredKind[] = ['step', 'attempts', 'failure'];

export interface RetryPlan {
  readonly from: string;
  /** The names of the steps and waits to forget, in the order in which they started. */
  readonly names: readonly string[];
  /** The highest `order` among the job's values. A higher one shows that the job has continued since. */
  readonly lastOrder: number;
}

/** A plan, and what an operator has to know about it. */
export interface PlannedRetry extends RetryPlan {
  /** If only a failure is forgotten, the finished steps and the fan-outs that started after it. This list is not stored. */
  readonly keeps?: readonly string[];
}

/** The value of the signal. It is an announcement without `plan`, and a decision with it. A null plan stands for a plain retry. */
export interface RetryRequest {
  /** The job's epoch when it died. */
  readonly epoch: number;
  readonly plan?: RetryPlan | null;
}

export interface SavedCall {
  readonly key: string;
  readonly kind: StoredKind;
  readonly name: string;
  /** The name of the call in a plan and in the timeline. */
  readonly label: string;
  /** Whether the value only records a failure that no longer counts. */
  readonly isTrace: boolean;
  /** It is empty unless the value is a failure, or belongs to a wait for children or a signal. */
  readonly state: Partial<SavedAttempts>;
  readonly note: StepNote | undefined;
}

/** Each death has one announcement and one decision. Resolves with false if another process has stored it first. */
export function sendRetryRequest(storage: StorageAdapter, id: string, request: RetryRequest): Promise<boolean> {
  const key = `${request.plan === undefined ? 'announced' : 'decided'}:${request.epoch}`;
  return storage.signal(id, RETRY_FROM_SIGNAL, JSON.stringify(request), { key });
}

/** Resolves with the job's epoch and the time at its last retry (R40). */
export async function readLastRetry(storage: StorageAdapter, id: string): Promise<{ epoch: number; at: number } | undefined> {
  return toLastRetry(await firstSaved(storage, id, { of: 'steps', prefix: RESERVED.retried }));
}

export function toLastRetry(mark: SavedValue | undefined): { epoch: number; at: number } | undefined {
  const [epoch = 0, at = 0] = mark?.text?.split(' ').map(Number) ?? [];
  return mark && { epoch, at };
}

/** Resolves with what the handler has saved, without the values, in the order in which the calls started. */
export async function readCalls(storage: StorageAdapter, id: string): Promise<SavedCall[]> {
  const calls: SavedCall[] = [];
  for await (const page of savedValues(storage, id, { of: 'steps', maxBytes: LIMITS.savedBytes }))
    calls.push(...withoutReserved(page).map(toCall));
  return calls.sort(byOrder);
}

export function toCall({ name: key, text, note }: SavedValue): SavedCall {
  const { kind, name, json } = readStep(key, text ?? '');
  const isTrace = json === '' && (kind === 'failure' || kind === 'attempts');
  const hasState = json !== '' && (kind === 'failure' || kind === 'attempts' || kind === 'children' || kind === 'signal');
  const state = hasState ? (Object(parseStored(json)) as SavedCall['state']) : {};
  return { key, kind, name, label: kind === 'version' ? `ctx.version(${name})` : name, isTrace, state, note: readNote(note) };
}

export function byOrder(a: SavedCall, b: SavedCall): number {
  return (a.note?.order ?? 0) - (b.note?.order ?? 0);
}

/** Returns the saved final failure of a step or a `ctx.children` call in the handler or the clean-up, unless the call has since succeeded. */
export function findFailure(calls: readonly SavedCall[], name: string, phase: 'handler' | 'cleanUp'): SavedCall | undefined {
  const own = calls.filter(({ label, isTrace }) => label === name && !isTrace);
  if (own.some(({ kind, state }) => kind === 'step' || (kind === 'children' && state.until !== undefined))) return undefined;
  return own.find(({ kind, state }) => (kind === 'failure' || state.final) && phase === (state.inCleanUp ? 'cleanUp' : 'handler'));
}

/** What a retry from a step depends on. */
export interface SavedWork {
  readonly calls: readonly SavedCall[];
  /** Whether `cancelOnFailure` has saved the job's failure. */
  readonly hasFailure: boolean;
}

/** Returns the plan, or the reason why the job's saved values do not allow a retry from this step. */
export function planRetry(job: JobRecord, work: SavedWork, from: string): PlannedRetry | OrchdError {
  const { id, cleanUp } = job;
  const { calls } = work;
  const conflict = (reason: string): OrchdError =>
    new OrchdError('conflict', `job ${id} cannot be retried from step '${from}', because ${reason}`);
  if (!cleanUp && work.hasFailure) return conflict('cancelOnFailure has requested its clean-up. A plain retry runs the clean-up');
  const hasFailed = findFailure(calls, from, cleanUp ? 'cleanUp' : 'handler') !== undefined;
  if (cleanUp && !hasFailed) return conflict('its clean-up may have undone earlier steps, and has saved no final failure of that step');
  const own = calls.filter(({ kind, name }) => name === from && STEP_KINDS.includes(kind));
  if (own.length === 0) return new InvalidArgumentError('from', `job ${id} has no step '${from}'. Its timeline lists the steps`);
  const position = calls.indexOf(own[0]!);
  if (own.some(isNested)) {
    // Which step was around it is not stored, but that step has started before it and ended after it.
    const savedAt = own[0]!.note?.savedAt ?? 0;
    const outer = calls
      .slice(0, position)
      .findLast((call) => STEP_KINDS.includes(call.kind) && !isNested(call) && call.name !== from && (call.note?.savedAt ?? 0) >= savedAt);
    const isAccepted = outer !== undefined && !(planRetry(job, work, outer.name) instanceof OrchdError);
    return conflict(`that step ran inside another step${isAccepted ? '. Retry from the outer step' : ''}`);
  }
  if (!cleanUp && calls.some(({ kind }) => kind === 'cursor')) return conflict('it has saved a cursor, whose earlier values are not kept');
  // Version 0.4.0, whose steps have no place, started the order again in each delivery.
  if (calls.some(({ kind, note }) => (kind === 'step' ? note?.place : note) === undefined))
    return conflict('the order of its steps was not recorded');

  const lastOrder = calls.at(-1)!.note!.order;
  const later = calls.slice(position).filter(({ kind, name }) => name !== from && (kind === 'step' || kind === 'children'));
  const failureOnly = { from, names: [from], lastOrder, keeps: later.map(({ name }) => name) };
  if (cleanUp) return failureOnly;

  // A call has the position of its first value that still counts.
  const counted = new Set(calls.filter(({ isTrace }) => !isTrace).map(({ label }) => label));
  const all = [...new Set(calls.filter(({ isTrace, label }) => !isTrace || !counted.has(label)).map(({ label }) => label))];
  const names = all.slice(all.indexOf(from));
  // An open wait has taken no signal, so it can start again.
  const waits = calls.filter(
    ({ kind, name, state }) => (kind === 'signal' && !state.isOpen) || (kind === 'children' && !(name === from && hasFailed)),
  );
  const wait = waits.find(({ label }) => names.includes(label));
  if (!wait) return { from, names, lastOrder };
  // No other repair reaches the children that a failed fan-out has not enqueued without repeating those that it has.
  if (hasFailed && calls.some(({ kind, name }) => kind === 'children' && name === from)) return failureOnly;
  return conflict(`the wait '${wait.name}' for ${wait.kind === 'signal' ? 'a signal' : 'children'} cannot be forgotten`);
}

function isNested({ note }: SavedCall): boolean {
  return note?.place?.isNested === true;
}

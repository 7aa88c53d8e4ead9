// How the values that a handler saves are stored. Threads and processes load this file, so it must import very little.
import { hash } from 'node:crypto';
import { parsePayload, parseStored } from '../../job/job.js';
import { stringify } from '../../job/json-text.js';
import { withTypes } from '../../job/kept-types.js';
import { isReserved } from './reserved.js';

/** Which `ctx` method saved a value. `cursor` stands for `ctx.save`. */
export type StepKind = 'step' | 'sleep' | 'children' | 'signal' | 'cursor';

export type StoredKind = StepKind | 'failure' | 'attempts' | 'version';

export interface Phased {
  /** Present if `onCancel` has made the call, instead of the handler. */
  readonly inCleanUp?: true;
}

/** The value of a `failure`. A failure that was forgotten has no value. */
export interface SavedFailure extends Phased {
  readonly error: { readonly name: string; readonly message: string; readonly code?: string | number };
  /** How many calls of the step have failed. A handler can call a failed step again. */
  readonly calls: number;
}

/** What every kind of wait saves. */
export interface SuspendedState extends Phased {
  /** When the wait expires, by the storage's clock. It is absent while children are being enqueued, and for a signal without a timeout. */
  readonly until?: number;
  /** The delivery that released the job for this wait, or in which a failure became final. */
  readonly epoch?: number;
  /** The job's counters in that delivery. They identify it in the values of versions before 0.5.0, which have no epoch. */
  readonly starts?: number;
  readonly releases?: number;
  /** The wait has started next to a step or another wait, and has not finished. A backoff has it if the job was released for waits too. */
  readonly isOpen?: true;
  /** The open wait has lost a `ctx.race`. */
  readonly hasLost?: true;
  /** Concurrent waits resolve in this order in every delivery. A wait that has finished alone has no turn, and goes first. */
  readonly turn?: number;
  /** Set if the wait has finished while a step was running or in its backoff. */
  readonly place?: WaitPlace;
}

/** Where the outcome of a wait belongs among those of the steps. */
interface WaitPlace {
  /** Its turn among the steps. */
  readonly turn: number;
  /** The name of the last step that had started. A replay starts that step first. */
  readonly after: string;
  /** A failure or a timeout has overtaken the wait, so its branch continues only when no step runs. */
  readonly holds?: true;
  /** The first child that was not done. Its outcome has waited for the steps, and still does once the child has been retried. */
  readonly failedChild?: string;
}

/** The value of a sleep or of a `ctx.children` call. */
export interface WaitState extends SuspendedState {
  /** How many children have been enqueued. */
  readonly count?: number;
  /** When the children had finished. */
  readonly at?: number;
}

/** Drops the record of the delivery that released the job for this wait. */
export function withoutRelease<State extends SuspendedState>(state: State): State {
  return { ...state, epoch: undefined, starts: undefined, releases: undefined };
}

/**
 * The value of `attempts`, which a step with its own attempts saves after each failure. It stays when the step succeeds, and has no value once a
 * retry of the job has given the step new attempts. `until` is when the next attempt is due.
 */
export interface SavedAttempts extends SuspendedState {
  /** How many attempts have failed. */
  readonly failed: number;
  readonly maxAttempts: number;
  /** The error of the last attempt, and its time by the storage's clock. */
  readonly error: SavedFailure['error'];
  readonly failedAt: number;
  /** Describes the error with its name and causes, if they add to its message. */
  readonly text?: string;
  /** The step has no attempt left. */
  readonly final?: true;
  /** The step has thrown `DiscardJob`. */
  readonly deliberate?: true;
  /** A later step or wait has started, so even a retry of the job replays the final failure. */
  readonly locked?: true;
  /** The failure was locked before the handler received it. A retry revives the step only if its error leaves the handler. */
  readonly overtaken?: true;
}

/** The value of a `ctx.waitForSignal` call. The wait has finished once it has `seq` or `timedOut`. */
export interface SignalState extends SuspendedState {
  /** The name of the awaited signal. */
  readonly signal: string;
  /** How many signals of that name other waits had taken when the job started to wait. */
  readonly seen?: number;
  readonly timedOut?: true;
  /** Identifies the signal that the wait took. */
  readonly seq?: number;
  /** When that signal was stored. */
  readonly at?: number;
  readonly value?: unknown;
  /** True if the value is large, and has to be read from the signal. */
  readonly omitted?: true;
  /** True if the schema's output differs from the signal and is too large to save, so that every delivery applies the schema. */
  readonly isTransformed?: true;
  /** The signals that the wait's schema has rejected. Only the latest of them keep their reason. */
  readonly skipped?: readonly { readonly seq: number; readonly reason?: string }[];
}

export interface Step {
  readonly kind: StoredKind;
  readonly name: string;
  /** JSON, or an empty string for `undefined`. */
  readonly json: string;
}

/** A storage accepts names of up to 255 printable ASCII characters, which must also hold the kind. */
const PLAIN_NAME = /^[ -~]{1,240}$/;
const KEY = /^(step|sleep|children|signal|cursor|failure|attempts|version)([:#])(.*)$/;

/** The note of a value that a retry from a step has forgotten. A storage can replace a value, but cannot delete it. */
export const FORGOTTEN = 'forgotten';

/** The text of a forgotten step is not JSON, so that it cannot be mistaken for a result. */
export function forgottenText({ key, kind, name }: Pick<Step, 'kind' | 'name'> & { readonly key: string }): string {
  return key.startsWith(CULPRIT_PREFIX) ? culpritValue(name).text : stepText(name, kind === 'step' ? FORGOTTEN : '');
}

/** Drops the values that orchd saves for its own use, including those that replace forgotten ones. */
export function withoutReserved<T extends { readonly name: string; readonly note?: string }>(values: readonly T[]): T[] {
  return values.filter(({ name, note }) => !isReserved(name) && note !== FORGOTTEN);
}

/** The name under which a step is stored: `kind:name`, or `kind#hash` for a name that the storage cannot hold. */
export function stepKey(kind: StoredKind, name: string): string {
  return PLAIN_NAME.test(name) ? `${kind}:${name}` : `${kind}#${hash('sha256', stringify(name), 'base64url')}`;
}

/** The stored value. If the key is a hash, the first line holds the name, so that operators can still see it. */
export function stepText(name: string, json: string): string {
  return PLAIN_NAME.test(name) ? json : `${stringify(name)}\n${json}`;
}

/** Returns the value that a handler receives for the JSON of a step or a cursor. */
export function savedValue(json: string | undefined): unknown {
  return json ? withTypes(parsePayload(json), json) : undefined;
}

/** Starts the key of a value whose note records when a step last failed an attempt of its job, or was interrupted by a shutdown. */
export const CULPRIT_PREFIX = 'failure#culprit:';

/** The value has the form of a forgotten failure, which a replay ignores. */
export function culpritValue(name: string): { key: string; text: string } {
  return { key: CULPRIT_PREFIX + hash('sha256', stringify(name), 'base64url'), text: `${stringify(name)}\n` };
}

const FAILED_CALL = 'failed:';

/** The value of a `ctx.children` call whose failure the handler has acted on. A retry from a step needs it, even if the call enqueued nothing. */
export function failedChildrenValue(name: string, json = ''): { key: string; text: string } {
  return { key: stepKey('children', name), text: stepText(name, FAILED_CALL + json) };
}

/** The inverse of `stepKey` and `stepText`. A value that other software has saved is read as a step with its stored name. */
export function readStep(key: string, text: string): Step {
  const [, kind = 'step', separator, name = key] = KEY.exec(key) ?? [];
  const end = separator === '#' ? text.indexOf('\n') : -1;
  const start = end + 1 + (kind === 'children' && text.startsWith(FAILED_CALL, end + 1) ? FAILED_CALL.length : 0);
  return { kind: kind as StoredKind, name: end < 0 ? name : String(parseStored(text.slice(0, end))), json: text.slice(start) };
}

// The types and arguments of signals. Their rules are R37 and R38 in docs/internals/rules.md.
import { InvalidArgumentError, OrchdError } from './errors.js';
import { LIMITS, type JobRecord } from './job-record.js';
import { ownString } from './own-string.js';
import type { SignalWait, Transaction, TransactionOption } from './storage-types.js';
import { checkFlag, checkInteger, checkKey, checkObject, checkPattern, checkText } from './value-checks.js';

/** A signal's name is safe in a URL path and on a command line. */
export const SIGNAL_NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$/;

/** The start of the key that a client gives to a signal without one, so that it can repeat the call. `signals` reports such a key as null. */
export const GENERATED_KEY_PREFIX = 'orchd:repeat:';

/** Keeps a bulk retry from repeating a job. A parent cannot finish until its failed children have this signal, so memory limits exempt it. */
export const NO_RETRY_SIGNAL = 'orchd:no-retry';

export interface SignalOptions<T = Transaction> extends TransactionOption<T> {
  /** Detects a repeat. A job stores only one signal with this name and key. It has 1 to 255 characters. */
  readonly key?: string;
}

/** A validated signal, as adapters receive it. */
export interface NewSignal {
  readonly name: string;
  readonly text: string;
  readonly key: string | null;
}

/** A signal that a job has received. */
export interface StoredSignal extends NewSignal {
  /** A positive integer that identifies the signal within its job. A signal that is sent after another was stored has a higher one. */
  readonly seq: number;
  /** When the signal was stored, in epoch milliseconds. */
  readonly at: number;
}

/** Selects signals of one job. An empty query selects the first 100. */
export interface SignalQuery {
  readonly name?: string;
  /** Selects only the signal with this `seq`. */
  readonly seq?: number;
  /** Leaves out the signals with these values of `seq`, for example because earlier waits have taken them. */
  readonly except?: readonly number[];
  /** Defaults to 100, and is at most 1,000. */
  readonly limit?: number;
  /** Set this if the values are not needed. Every `text` is then empty. */
  readonly brief?: boolean;
}

/** A {@link SignalQuery} with its defaults filled in, as adapters receive it. */
export type CheckedSignalQuery = SignalQuery & Required<Pick<SignalQuery, 'except' | 'limit' | 'brief'>>;

export function checkSignal(name: string, text: string, { key }: SignalOptions<unknown>): NewSignal {
  checkPattern('name', name, SIGNAL_NAME_PATTERN);
  checkText('value', text);
  const bytes = Buffer.byteLength(text);
  if (bytes > LIMITS.savedBytes) throw new InvalidArgumentError('value', `must not exceed ${LIMITS.savedBytes} bytes, but has ${bytes}`);
  return { name: ownString(name), text, key: key === undefined ? null : checkKey('key', key) };
}

export function checkSignalQuery(query: SignalQuery): CheckedSignalQuery {
  checkObject('query', query);
  const { name, seq, except = [], limit = 100, brief } = query;
  if (name !== undefined) checkPattern('name', name, SIGNAL_NAME_PATTERN);
  if (seq !== undefined) checkInteger('seq', seq, 1, Number.MAX_SAFE_INTEGER);
  if (!Array.isArray(except) || except.length > LIMITS.signals || !except.every(Number.isSafeInteger)) {
    throw new InvalidArgumentError('except', `must be an array of at most ${LIMITS.signals} integers`);
  }
  return { name, seq, except, limit: checkInteger('limit', limit, 1, LIMITS.signals), brief: checkFlag('brief', brief) };
}

export function hideGeneratedKey(signal: StoredSignal): StoredSignal {
  return signal.key?.startsWith(GENERATED_KEY_PREFIX) ? { ...signal, key: null } : signal;
}

export function checkSignalWait(wait: SignalWait): SignalWait {
  checkObject('forSignal', wait);
  checkPattern('forSignal.name', wait.name, SIGNAL_NAME_PATTERN);
  return { name: ownString(wait.name), seen: checkInteger('forSignal.seen', wait.seen, 0, LIMITS.signals) };
}

/** Creates the error with which `signal` rejects a job that will not run again. */
export function jobTakesNoSignals({ id, state }: Pick<JobRecord, 'id' | 'state'>): OrchdError {
  return new OrchdError('already_finished', `job ${id} is ${state}, so it cannot receive a signal`);
}

/** Creates the error with which `signal` rejects a job that has reached `LIMITS.signals`. */
export function tooManySignals(id: string): OrchdError {
  return new OrchdError('conflict', `job ${id} has already received ${LIMITS.signals} signals, which is the limit`);
}

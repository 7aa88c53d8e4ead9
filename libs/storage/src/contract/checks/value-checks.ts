// Validates arguments and options, for every package. Each check throws an InvalidArgumentError for the given field.
import { InvalidArgumentError, rephrased } from '../errors.js';
import { counterpartOf } from './foreign-options.js';
import { LIMITS, type Lease } from '../job-record.js';
import { ownString } from '../../runtime/own-string.js';
import { describePattern } from './pattern-wording.js';

/** The format of a job id (R13). */
export const ID_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$/;
/** The format of a job type (R13). */
export const TYPE_PATTERN = /^[A-Za-z][A-Za-z0-9_.:-]{0,127}$/;
/** The format of a queue name (R13). */
export const QUEUE_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$/;
/** The format of a schedule's name. It is short enough for the ids of the schedule's jobs. */
export const SCHEDULE_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_.:-]{0,93}$/;
/** The names of saved values and shared records are printable ASCII, so that every storage sorts them in the same order. */
export const NAME_PATTERN = /^[ -~]{1,255}$/;

export function checkId(field: string, id: string): string {
  return checkPattern(field, id, ID_PATTERN);
}

export function checkQueue(queue: string): string {
  return checkPattern('queue', queue, QUEUE_PATTERN);
}

export function checkLease(lease: Lease): void {
  checkId('lease.id', lease.id);
  checkInteger('lease.epoch', lease.epoch, 0);
}

export function checkLimit(field: string, limit: number, max: number): number {
  return checkInteger(field, limit, 1, max);
}

export function checkDuration(field: string, ms: number, min = 0): number {
  return checkInteger(field, ms, min, LIMITS.durationMs);
}

/** Also rejects lone surrogates, because strings are stored as UTF-8, which cannot represent them. */
export function checkText(field: string, text: string, maxLength: number = LIMITS.text): void {
  if (typeof text !== 'string') throw new InvalidArgumentError(field, 'must be a string');
  if (text.length > maxLength) throw new InvalidArgumentError(field, `must not exceed ${maxLength} characters`);
  if (!text.isWellFormed()) throw new InvalidArgumentError(field, 'must be well-formed Unicode');
}

export function fitsUtf8(text: string, maxBytes: number): boolean {
  // A UTF-16 code unit takes one to three bytes in UTF-8, so most strings need not be encoded.
  if (text.length * 3 <= maxBytes) return true;
  return text.length <= maxBytes && new TextEncoder().encode(text).length <= maxBytes;
}

/** Returns a copy of the key that is safe to keep in memory. */
export function checkKey(field: string, key: string): string {
  checkText(field, key);
  if (key.length === 0 || key.length > LIMITS.key) throw new InvalidArgumentError(field, `must have 1..${LIMITS.key} characters`);
  return ownString(key);
}

export function checkObject(field: string, value: object): void {
  if (typeof value !== 'object' || value === null) throw new InvalidArgumentError(field, 'must be an object');
}

export function checkChoice<T extends string>(field: string, value: T, choices: readonly T[]): T {
  if (!choices.includes(value)) throw new InvalidArgumentError(field, `must be one of ${choices.join(', ')}`);
  return value;
}

export function checkFlag(field: string, value: boolean | undefined): boolean {
  if (value !== undefined && typeof value !== 'boolean') throw new InvalidArgumentError(field, 'must be true or false');
  return value === true;
}

export function checkPattern(field: string, value: string, pattern: RegExp): string {
  if (typeof value !== 'string' || !pattern.test(value))
    throw new InvalidArgumentError(field, `must be ${describePattern(pattern.source)}`);
  return value;
}

export function checkInteger(field: string, value: number, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const range = max < Number.MAX_SAFE_INTEGER || (typeof value === 'number' && value > max) ? `${min}..${max}` : `of ${min} or more`;
  throw new InvalidArgumentError(field, `must be an integer ${range}, not ${shownValue(value)}`);
}

/** Quotes a string, because a number that was read from a variable would otherwise look valid. */
export function shownValue(value: unknown): string {
  if (typeof value === 'string') return `'${value.slice(0, 100)}'`;
  return typeof value === 'number' || value === undefined || value === null ? String(value) : `a value of type ${typeof value}`;
}

/** Rejects unknown options, because a misspelled option would otherwise be ignored silently. Options that are undefined are allowed. */
export function refuseUnknownOptions(owner: string, others: object): void {
  const unknown = Object.entries(others).find(([, value]) => value !== undefined);
  if (unknown !== undefined) throw new InvalidArgumentError(unknown[0], `is not an option of ${owner}${counterpartOf(unknown[0])}`);
}

/** Rejects options that are not `known`, and a value such as a number in place of the options. The options can be omitted. */
export function checkOptionNames(owner: string, options: object | null | undefined, known: readonly string[]): void {
  if (options == null) return;
  if (typeof options !== 'object')
    throw new InvalidArgumentError('options', `of ${owner} must be { ${known.join(', ')} }, not a ${typeof options}`);
  for (const name of Object.keys(options))
    if (!known.includes(name)) refuseUnknownOptions(owner, { [name]: options[name as keyof object] });
}

/** Throws `invalid_argument` for the field unless the value is valid. */
export type Check = (field: string, value: never) => unknown;

/** Lists every option of `T` with its check, so that a new option does not compile until it has one. */
export type OptionChecks<T> = { readonly [Name in keyof T]-?: Check };

/** The checks for a table of options. Any function in this file that takes a field and a value is one too. */
export const is = {
  /** For an option that is checked where it is used, or not at all. */
  anything: (): void => undefined,
  boolean: checkFlag,
  integer(min: number, max?: number): Check {
    return (field, value: number) => checkInteger(field, value, min, max);
  },
  oneOf(choices: readonly string[]): Check {
    return (field, value: string) => checkChoice(field, value, choices);
  },
  matching(pattern: RegExp): Check {
    return (field, value: string) => checkPattern(field, value, pattern);
  },
  /** For nested options, whose errors have fields such as `resourceLimits.stackSizeMb`. */
  object<T extends object>(checks: OptionChecks<T>): Check {
    return (field: string, value: T) => {
      checkObject(field, value);
      rephrased(
        () => checkOptions(field, value, checks),
        (name, problem) => new InvalidArgumentError(`${field}.${name}`, problem),
      );
    };
  },
};

/**
 * Returns the options with their defaults, which also replace null. Throws `invalid_argument` for the first option that is unknown or
 * invalid. An option that is undefined is not checked.
 *
 * @param owner what takes the options, for the message about an unknown one
 */
export function checkOptions<T extends object, Defaults extends Partial<T> = Partial<T>>(
  owner: string,
  options: T,
  checks: OptionChecks<T>,
  defaults?: Defaults,
): T & Defaults {
  checkOptionNames(owner, options, Object.keys(checks));
  const checked: Partial<T> = {};
  for (const name of Object.keys(checks) as (keyof T & string)[]) {
    const value = options[name] ?? (defaults as Partial<T> | undefined)?.[name] ?? options[name];
    if (value !== undefined) checks[name](name, value as never);
    checked[name] = value;
  }
  return checked as T & Defaults;
}

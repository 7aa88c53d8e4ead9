/**
 * Every public error has one of these codes. Codes are stable and messages are not, so programs should check the code.
 * `docs/reference/errors.md` explains each code.
 */
export type ErrorCode =
  | 'invalid_argument'
  | 'not_open'
  | 'forbidden'
  | 'not_found'
  | 'lease_lost'
  | 'conflict'
  | 'already_finished'
  | 'not_dead'
  | 'not_finished'
  | 'storage_unavailable'
  | 'storage_full'
  | 'storage_slow'
  | 'storage_busy'
  | 'outcome_unknown'
  | 'storage_locked'
  | 'storage_damaged'
  | 'storage_migrated'
  | 'starting'
  | 'draining';

/**
 * The base class of all errors that orchd throws.
 *
 * `instanceof OrchdError` checks the error's name and code rather than its class, because an adapter may bring its own copy of this package.
 * For your own subclasses, `instanceof` works as usual.
 */
export class OrchdError extends Error {
  static override [Symbol.hasInstance](value: unknown): boolean {
    return this === OrchdError ? isOrchdError(value) : Function.prototype[Symbol.hasInstance].call(this, value);
  }

  constructor(
    readonly code: ErrorCode,
    message: string,
    options?: { cause?: unknown },
  ) {
    super(message, options);
    this.name = 'OrchdError';
  }
}

/** Reports invalid input. `field` is the name of the argument as the caller wrote it. */
export class InvalidArgumentError extends OrchdError {
  /** The message without the field, such as `must be a string`. */
  readonly problem?: string;

  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== InvalidArgumentError) return super[Symbol.hasInstance](value);
    return isOrchdError(value) && value.code === 'invalid_argument' && 'field' in value;
  }

  constructor(
    readonly field: string,
    problem: string,
  ) {
    super('invalid_argument', `${field}: ${problem}`);
    this.problem = problem;
  }

  /** Returns the same error with its field prefixed by the position of the job in a batch. */
  inBatch(index: number): InvalidArgumentError {
    return new InvalidArgumentError(`jobs[${index}].${this.field}`, problemOf(this));
  }
}

/** Returns the error's `problem`. The storage stream supplies only the field and the message. */
export function problemOf({ field, message, problem }: Pick<InvalidArgumentError, 'field' | 'message' | 'problem'>): string {
  return problem ?? (message.startsWith(`${field}: `) ? message.slice(field.length + 2) : message);
}

/** Runs a check. If it throws an {@link InvalidArgumentError}, the error that `rephrase` creates is thrown instead. */
export function rephrased<T>(check: () => T, rephrase: (field: string, problem: string) => Error): T {
  try {
    return check();
  } catch (error) {
    throw error instanceof InvalidArgumentError ? rephrase(error.field, problemOf(error)) : error;
  }
}

/** Returns true if `error` is an {@link OrchdError} with the given code. */
export function hasCode(error: unknown, code: ErrorCode): error is OrchdError {
  return error instanceof OrchdError && error.code === code;
}

function isOrchdError(value: unknown): value is OrchdError {
  return typeof value === 'object' && value !== null && 'code' in value && 'name' in value && value.name === 'OrchdError';
}

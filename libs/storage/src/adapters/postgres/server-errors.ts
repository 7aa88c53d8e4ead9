import { hasCode, OrchdError, type ErrorCode } from '../../contract/index.js';

/** SQLSTATEs, see the appendix "PostgreSQL Error Codes". */
const UNIQUE_VIOLATION = '23505';
const LOCK_NOT_AVAILABLE = '55P03';
const DEADLOCK = '40P01';
const SERIALIZATION_FAILURE = '40001';
const NO_TRANSACTION = '25P01';
const CODES: Readonly<Record<string, ErrorCode>> = {
  '53100': 'storage_full',
  [LOCK_NOT_AVAILABLE]: 'storage_busy',
  '57014': 'storage_busy', // statement_timeout
  [DEADLOCK]: 'storage_busy',
  [SERIALIZATION_FAILURE]: 'storage_busy',
};
/** Not there yet, or not for long: too many clients, starting, stopping. What else a server refuses at the door stays refused. */
const PASSING = /^(08|53|57P)/;
/** Refusals of the driver, of TLS and of poolers, which have no SQLSTATE of their own. */
const WRONG_SETTING = /SASL:|authentication failed|no such (user|database)|does not support SSL|certificate/;
const NO_PASSWORD = /^SASL: .*client password must be a.*string$/;

/** The server's code for what it refused, '' where it did not answer. */
export function sqlState(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return typeof code === 'string' && /^[0-9A-Z]{5}$/.test(code) && 'severity' in (error as object) ? code : '';
}

export const isDuplicate = (error: unknown): boolean => hasCause(error, UNIQUE_VIOLATION);
export const isLocked = (error: unknown): boolean => hasCause(error, LOCK_NOT_AVAILABLE);
/** Nothing was done, and the next try may well succeed. */
export const isWorthRepeating = (error: unknown): boolean => [DEADLOCK, SERIALIZATION_FAILURE].includes(sqlState(error));

function hasCause(error: unknown, state: string): boolean {
  return error instanceof OrchdError && sqlState(error.cause) === state;
}

/** A statement failed. One that the server refused did nothing; without an answer it is unknown (R15). */
export function statementError(error: unknown): OrchdError {
  if (error instanceof OrchdError) return error;
  const state = sqlState(error);
  if (state === '') return unanswered(error);
  return new OrchdError(CODES[state] ?? 'storage_unavailable', `PostgreSQL refuses: ${wordsOf(error)}`, { cause: error });
}

/** The connection broke or was ended. A pooler says so with an SQLSTATE, though the server may have committed. */
export const isConnectionLost = (error: unknown): boolean => /^(08|57P)/.test(sqlState(error));

export function unanswered(error: unknown): OrchdError {
  return new OrchdError('outcome_unknown', `PostgreSQL has not answered: ${wordsOf(error)}`, { cause: error });
}

/** In a transaction of the application's: whatever failed, nothing is stored before that commits. Its driver may have wrapped the server's error. */
export function transactionError(error: unknown): OrchdError {
  if (error instanceof OrchdError) return error;
  const state = wrappedState(error);
  const code = CODES[state] ?? 'storage_unavailable';
  const hint =
    state === SERIALIZATION_FAILURE ? '; progress, log lines and leases change the row of a running job: use READ COMMITTED' : '';
  return new OrchdError(code, `PostgreSQL refuses, in your transaction: ${wordsOf(error).trim().replaceAll(/\s+/g, ' ')}${hint}`, {
    cause: error,
  });
}

export const isOutsideOfTransaction = (error: unknown): boolean =>
  error instanceof OrchdError && wrappedState(error.cause) === NO_TRANSACTION;

function wrappedState(error: unknown): string {
  if (!(error instanceof Error)) return '';
  const [, prisma = ''] = /Code: `(\w{5})`/.exec(error.message) ?? [];
  return sqlState(error) || prisma || wrappedState(error.cause);
}

/** There is no connection, so nothing was sent. */
export function connectionError(error: unknown): OrchdError {
  if (error instanceof OrchdError) return error;
  const words = wordsOf(error).replace(NO_PASSWORD, 'the server asks for a password, and the URL has none');
  return new OrchdError('storage_unavailable', `no connection to PostgreSQL: ${words}`, { cause: error });
}

/** The server may be there in a while. Otherwise a setting has to change first. */
export function isPassing(error: unknown): boolean {
  if (!hasCode(error, 'storage_unavailable') && !hasCode(error, 'outcome_unknown')) return false;
  if (error.cause === undefined || WRONG_SETTING.test(wordsOf(error.cause))) return false;
  const state = sqlState(error.cause);
  return state === '' || PASSING.test(state);
}

/** Errors of the network may come as a bundle without a message, one for each address. */
function wordsOf(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') return error.errors.map(wordsOf).join('; ');
  return error instanceof Error ? error.message : String(error);
}

import type { HttpErrorCode } from '../http/http-problem.js';

/** The HTTP status of each error code (R13, R15). */
export const ERROR_STATUS: Readonly<Record<HttpErrorCode, number>> = {
  invalid_argument: 400,
  malformed_request: 400,
  unauthorized: 401,
  forbidden: 403,
  foreign_origin: 403,
  not_found: 404,
  method_not_allowed: 405,
  request_timeout: 408,
  conflict: 409,
  lease_lost: 409,
  already_finished: 409,
  not_dead: 409,
  not_finished: 409,
  payload_too_large: 413,
  uri_too_long: 414,
  unsupported_media_type: 415,
  expectation_failed: 417,
  headers_too_large: 431,
  too_many_requests: 429,
  rejected: 400, // The status that the application chose replaces this one.
  internal: 500,
  not_open: 503,
  storage_unavailable: 503,
  storage_full: 503,
  storage_slow: 503,
  storage_busy: 503,
  storage_locked: 503,
  storage_damaged: 503,
  storage_migrated: 503,
  outcome_unknown: 503,
  starting: 503,
  draining: 503,
};

/** Whether a response's body is an error of orchd. A gateway's JSON can have a `code` too, so the code must be a known one. */
export function isOrchdError(body: unknown): body is { readonly code: HttpErrorCode; readonly message: string } {
  const { code } = (body ?? {}) as { code?: unknown };
  return typeof code === 'string' && Object.hasOwn(ERROR_STATUS, code);
}

/** Whether the body of a failed request proves that it has changed nothing. The status does not, because a gateway can send any status. */
export function changedNothing(body: unknown): boolean {
  return isOrchdError(body) && body.code !== 'outcome_unknown' && body.code !== 'internal';
}

/** Describes a failed change whose outcome is unknown. */
export function unknownOutcomeText(reason: string): string {
  return `${reason.replace(/\.$/, '')}. The change may or may not have been applied.`;
}

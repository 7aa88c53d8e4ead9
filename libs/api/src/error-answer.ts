import { HttpException } from '@nestjs/common';
import { InvalidArgumentError, OrchdError } from '@orchd/storage';
import type { ErrorDto } from './dto/error.dto.js';
import { HttpProblem, type HttpErrorCode } from './http-problem.js';

/** The one table from what went wrong to what a client is told (R13, R15). Every 503 carries `Retry-After`. */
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

const RETRY_AFTER_S = 1;

/** Nest and its platforms refuse by status; their texts name their own parts, so they are not passed on. */
const OF_FRAMEWORKS = new Map<number, [HttpErrorCode, string]>([
  [400, ['malformed_request', 'the request is malformed']],
  [401, ['unauthorized', 'the application requires authentication']],
  [403, ['forbidden', 'the application does not allow it']],
  [404, ['not_found', 'there is nothing at this address']],
  [408, ['request_timeout', 'the request took too long']],
  [413, ['payload_too_large', 'the body is too large']],
  [414, ['uri_too_long', 'the address is too long']],
  [415, ['unsupported_media_type', 'the content type must be application/json']],
  [431, ['headers_too_large', 'the header fields are too large']],
]);

export interface ErrorAnswer {
  readonly body: ErrorDto;
  readonly headers: Readonly<Record<string, string>>;
}

/** What a client is told about an error. What is unknown becomes `internal`, without its message: the log has it. */
export function errorAnswer(error: unknown): ErrorAnswer {
  if (error instanceof HttpProblem) return answer(error.code, error.message, error.details.fields, error.details.headers);
  if (error instanceof InvalidArgumentError) {
    const field = snakeCase(error.field);
    const problem = error.message.slice(error.field.length + 2);
    return answer(error.code, `${field}: ${problem}`, { [field]: problem });
  }
  if (error instanceof OrchdError) return answer(error.code, error.message);
  const status = error instanceof HttpException ? error.getStatus() : (error as { statusCode?: unknown } | null)?.statusCode;
  return answer(...(OF_FRAMEWORKS.get(Number(status)) ?? (['internal', 'internal error'] as const)));
}

function answer(code: HttpErrorCode, message: string, fields?: ErrorDto['fields'], headers: ErrorAnswer['headers'] = {}): ErrorAnswer {
  const statusCode = ERROR_STATUS[code];
  return {
    body: { statusCode, code, message, ...(fields && { fields }) },
    headers: statusCode === 503 ? { 'retry-after': String(RETRY_AFTER_S), ...headers } : headers,
  };
}

/** `jobs[1].runAt` -> `jobs[1].run_at`; the names within payload and meta are the sender's. */
function snakeCase(field: string): string {
  return field.replace(/^[^]*?(?=payload|meta\.|$)/, (ours) => ours.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`));
}

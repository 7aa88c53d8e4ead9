import { HttpException } from '@nestjs/common';
import { InvalidArgumentError, OrchdError } from '@orchd/storage/core';
import { isUndecryptable, problemOf } from '@orchd/storage/internal';
import { ERROR_STATUS } from '../display/index.js';
import { HttpProblem, type HttpErrorCode } from './http-problem.js';

/** The body of every error response. */
export interface ErrorDto {
  /** The HTTP status. */
  readonly statusCode: number;
  /** Identifies the error. Codes are stable, while messages may change. */
  readonly code: HttpErrorCode;
  readonly message: string;
  /** Maps each invalid field to its problem. */
  readonly fields?: Readonly<Record<string, string>>;
}

const RETRY_AFTER_S = 1;

/** Nest and its platforms report errors by status. Their messages mention their internals, so they are replaced. */
const FRAMEWORK_ERRORS = new Map<number, [HttpErrorCode, string]>([
  [400, ['malformed_request', 'the request is malformed']],
  [401, ['unauthorized', 'the application requires authentication']],
  [403, ['forbidden', 'the application does not allow it']],
  [404, ['not_found', 'there is nothing at this address']],
  [408, ['request_timeout', 'the request took too long']],
  [413, ['payload_too_large', 'the body is too large']],
  [414, ['uri_too_long', 'the address is too long']],
  [415, ['unsupported_media_type', 'the content type must be application/json']],
  [431, ['headers_too_large', 'the header fields are too large']],
  [429, ['too_many_requests', "the application's rate limit was exceeded"]],
]);

/** The body and headers of an error response. */
export interface ErrorAnswer {
  readonly body: ErrorDto;
  readonly headers: Readonly<Record<string, string>>;
}

/** Converts an error to a response. An unknown error becomes `internal`, and its message is withheld from the client. */
export function errorAnswer(error: unknown): ErrorAnswer {
  if (error instanceof HttpProblem) return answer(error.code, error.message, error.details.fields, error.details.headers);
  // The request is valid, so this is no 400. It is no 503 either, because repeating the request cannot help.
  if (isUndecryptable(error)) return answer('conflict', problemOf(error));
  if (error instanceof InvalidArgumentError) {
    const field = snakeCase(error.field);
    const problem = problemOf(error).replace(/(?<=^cannot be combined with |, use )\w+$/, snakeCase);
    return answer(error.code, `${field}: ${problem}`, { [field]: problem });
  }
  if (error instanceof OrchdError) return answer(error.code, error.message);
  const status = error instanceof HttpException ? error.getStatus() : (error as { statusCode?: unknown } | null)?.statusCode;
  const known = FRAMEWORK_ERRORS.get(Number(status));
  if (known) return answer(...known);
  if (!(error instanceof HttpException) || status === 500) return answer('internal', 'internal error');
  // A guard or interceptor of the application chose this status.
  return { body: { statusCode: error.getStatus(), code: 'rejected', message: 'the application rejected the request' }, headers: {} };
}

export function answer(
  code: HttpErrorCode,
  message: string,
  fields?: ErrorDto['fields'],
  headers: ErrorAnswer['headers'] = {},
): ErrorAnswer {
  const statusCode = ERROR_STATUS[code];
  return {
    body: { statusCode, code, message, ...(fields && { fields }) },
    headers: statusCode === 503 ? { 'retry-after': String(RETRY_AFTER_S), ...headers } : headers,
  };
}

/** Turns `jobs[1].runAt` into `jobs[1].run_at`. Names inside `payload` and `meta` belong to the client and are left alone. */
function snakeCase(field: string): string {
  return field.replace(/^[^]*?(?=payload|meta\.|$)/, (ours) => ours.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`));
}

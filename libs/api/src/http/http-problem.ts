import type { ErrorCode } from '@orchd/storage/core';

/** The `code` of an error response: a code of the storage contract, or one that exists only over HTTP. */
export type HttpErrorCode =
  | ErrorCode
  | 'malformed_request'
  | 'unauthorized'
  | 'foreign_origin'
  | 'method_not_allowed'
  | 'request_timeout'
  | 'payload_too_large'
  | 'uri_too_long'
  | 'unsupported_media_type'
  | 'expectation_failed'
  | 'headers_too_large'
  | 'too_many_requests'
  | 'rejected'
  | 'internal';

/** Maps each invalid field, as the client wrote it (`backoff.base_ms`, `jobs[3].type`), to its problem. */
export type FieldProblems = Map<string, string>;

const BRAND = Symbol.for('orchd.error.HttpProblem');

/** An error that the HTTP layer raises before it calls the queue. `errorAnswer` turns it into a response. */
export class HttpProblem extends Error {
  static {
    Object.defineProperty(this.prototype, BRAND, { value: true });
  }

  /** Also recognizes the errors of another copy of orchd. For your own subclasses, `instanceof` works as usual. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== HttpProblem) return super[Symbol.hasInstance](value);
    return typeof value === 'object' && value !== null && BRAND in value;
  }

  constructor(
    readonly code: HttpErrorCode,
    message: string,
    readonly details: { readonly fields?: Readonly<Record<string, string>>; readonly headers?: Readonly<Record<string, string>> } = {},
  ) {
    super(message);
  }
}

/** Limits the size of an error response, because a batch may have 10,000 problems. */
export const MAX_PROBLEMS_SHOWN = 50;

/** `problems` must not be empty. */
export function invalidFields(problems: FieldProblems): HttpProblem {
  const shown = [...problems].slice(0, MAX_PROBLEMS_SHOWN);
  const [name, problem] = shown[0]!;
  const more = problems.size > shown.length ? ' (and many more)' : problems.size > 1 ? ` (and ${problems.size - 1} more)` : '';
  return new HttpProblem('invalid_argument', `${name}: ${problem}${more}`, { fields: Object.fromEntries(shown) });
}

export function invalidField(name: string, problem: string): HttpProblem {
  return new HttpProblem('invalid_argument', `${name}: ${problem}`, { fields: { [name]: problem } });
}

import type { ErrorCode } from '@orchd/storage';

/** Errors that only HTTP has; the others are the codes of the contract. */
export type HttpErrorCode =
  | ErrorCode
  | 'malformed_request'
  | 'unauthorized'
  | 'forbidden'
  | 'foreign_origin'
  | 'method_not_allowed'
  | 'request_timeout'
  | 'payload_too_large'
  | 'uri_too_long'
  | 'unsupported_media_type'
  | 'expectation_failed'
  | 'headers_too_large'
  | 'internal';

/** Field as the sender wrote it (`backoff.base_ms`, `jobs[3].type`) -> what is wrong with it. */
export type FieldProblems = Map<string, string>;

/** A refusal that HTTP itself makes, before the queue is asked. */
export class HttpProblem extends Error {
  constructor(
    readonly code: HttpErrorCode,
    message: string,
    readonly details: { readonly fields?: Readonly<Record<string, string>>; readonly headers?: Readonly<Record<string, string>> } = {},
  ) {
    super(message);
  }
}

/** An answer lists no more problems than this: a batch may have 10,000 of them. */
export const MAX_PROBLEMS_SHOWN = 50;

/** For one problem or more. */
export function invalidFields(problems: FieldProblems): HttpProblem {
  const shown = [...problems].slice(0, MAX_PROBLEMS_SHOWN);
  const [name, problem] = shown[0]!;
  const more = problems.size > shown.length ? ' (and many more)' : problems.size > 1 ? ` (and ${problems.size - 1} more)` : '';
  return new HttpProblem('invalid_argument', `${name}: ${problem}${more}`, { fields: Object.fromEntries(shown) });
}

export function invalidField(name: string, problem: string): HttpProblem {
  return new HttpProblem('invalid_argument', `${name}: ${problem}`, { fields: { [name]: problem } });
}

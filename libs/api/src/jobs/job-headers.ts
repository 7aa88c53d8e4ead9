import type { JobRequest } from '@orchd/queue';
import { withTraceContext } from '@orchd/queue/internal';
import { DEDUPE_KEY_MAX, type StorageCapabilities } from '@orchd/storage/core';
import { nodeRequest, type HttpRequest } from '../http/http-message.js';
import { invalidField } from '../http/http-problem.js';

export const KEY_HEADER = 'Idempotency-Key';

/** Headers carry bytes, and proxies disagree on how to decode those outside ASCII. */
const PRINTABLE_ASCII = /^[\x20-\x7e]+$/;

/** Returns the value of the `Idempotency-Key` header, if the request has one. */
export function idempotencyKey(request: HttpRequest): string | undefined {
  if (request.headers['idempotency-key'] === undefined) return undefined;
  // In `headers`, Node joins repeated headers with a comma, which a key may also contain.
  const [sent = '', ...others] = nodeRequest(request).headersDistinct['idempotency-key'] ?? [];
  if (others.length > 0) throw invalidField(KEY_HEADER, 'must be specified only once');
  // The IETF draft sends the key as an RFC 9651 string, which is quoted and escapes quotes and backslashes.
  const [, quoted] = /^"((?:[^"\\]|\\["\\])*)"$/.exec(sent) ?? [];
  const key = quoted?.replace(/\\(.)/g, '$1') ?? sent;
  if (key.length > DEDUPE_KEY_MAX || !PRINTABLE_ASCII.test(key)) {
    throw invalidField(KEY_HEADER, `must have 1..${DEDUPE_KEY_MAX} printable ASCII characters`);
  }
  return key;
}

export function rejectIdempotencyKey({ headers }: HttpRequest): void {
  if (headers['idempotency-key'] === undefined) return;
  throw invalidField(KEY_HEADER, 'applies to single jobs only; set dedupe_key on each job of the batch instead');
}

/** W3C Trace Context, section 3.2: a version, a trace id, a parent id and flags. Later versions may append fields. */
const TRACEPARENT = /^(?!ff)(?!00.{53}-)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-[\x21-\x7e]{0,200})?$/;
const TRACESTATE = /^[\t\x20-\x7e]+$/;

/**
 * Returns a function that copies the request's trace context into the `meta` of a job and its children, unless a job has its own. As the
 * standard requires, an invalid header is ignored.
 */
export function traceFromHeaders({ headers }: HttpRequest, capabilities: StorageCapabilities): (request: JobRequest) => JobRequest {
  const { traceparent, tracestate } = headers;
  if (!capabilities.meta || typeof traceparent !== 'string' || !TRACEPARENT.test(traceparent)) return (request) => request;
  const carrier = { traceparent, ...(typeof tracestate === 'string' && TRACESTATE.test(tracestate) && { tracestate }) };
  const addTo = (request: JobRequest): JobRequest => ({
    ...request,
    meta: request.meta?.traceparent === undefined ? withTraceContext(request.meta, carrier) : request.meta,
    children: request.children?.map(addTo),
  });
  return addTo;
}

import { headerSecrets, maskerFor } from '@orchd/api/display';
import { request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { request as httpsRequest } from 'node:https';
import type { HttpHost } from '../../config/settings.js';
import { assertAllowed, guardedLookup, OutboundRefusal } from './outbound-rules.js';
import { readResponse, type ReadingTerms } from './read-response.js';

export interface OutboundRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
  /** The time after which the caller aborts the request and its redirects. */
  readonly timeoutMs?: number;
}

export interface OutboundResponse {
  readonly status: number;
  /** Each header has all of its values, because it may be repeated. */
  readonly headers: IncomingMessage['headersDistinct'];
  /** The start of the body, decoded as UTF-8. */
  readonly body: string;
}

const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const MAX_REDIRECTS = 5;
const MAX_PROBE_MS = 5000;
/** These headers are not forwarded to another origin. */
const CREDENTIALS = /^(authorization|cookie|proxy-authorization)$/i;

/** Sends a request and follows redirects, checking and reporting each one. Rejects with an `OutboundRefusal` or a network error. */
export async function sendRequest(
  first: OutboundRequest,
  allowed: readonly HttpHost[],
  signal: AbortSignal,
  onRedirect?: (description: string, method: string) => void,
  reading?: ReadingTerms,
): Promise<OutboundResponse> {
  const deadline = performance.now() + (first.timeoutMs ?? Infinity);
  let request = first;
  for (let hop = 0; hop <= MAX_REDIRECTS; hop++) {
    assertAllowed(request.url, allowed);
    const message = await exchange(request, signal);
    const { statusCode: status = 0, headers } = message;
    if (!REDIRECTS.has(status) || headers.location === undefined) {
      return { status, headers: message.headersDistinct, body: await readResponse(message, reading) };
    }
    message.destroy();
    const location = status === 301 ? await secureLocation(request, headers.location, signal, deadline) : headers.location;
    const next = redirected(request, status, location);
    onRedirect?.(redirectText(status, request, next), next.method);
    request = next;
  }
  throw new OutboundRefusal(`more than ${MAX_REDIRECTS} redirects`);
}

function exchange({ method, url, headers, body }: OutboundRequest, signal: AbortSignal, idleMs?: number): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const send = url.protocol === 'https:' ? httpsRequest : httpRequest;
    const length: OutgoingHttpHeaders = body === null ? {} : { 'content-length': Buffer.byteLength(body) };
    // Connections are not pooled, because a reused one would skip the address check.
    const options = { method, headers: { ...headers, ...length }, signal, agent: false as const, lookup: guardedLookup as never };
    const outgoing = send(url, { ...options, timeout: idleMs }, resolve);
    if (idleMs !== undefined) outgoing.once('timeout', () => outgoing.destroy());
    outgoing
      // A connection that is still being read can report several errors.
      .on('error', reject)
      .once('upgrade', ({ statusCode }, socket) => {
        socket.destroy();
        reject(new Error(`the response was ${statusCode}`));
      })
      // After `close` the abort signal has no effect, so a request without a response has to fail here.
      .once('close', () => reject(new Error('the connection was closed without a response')))
      .end(body ?? undefined);
  });
}

/**
 * Behind a proxy that terminates TLS, a web server adds a missing slash with a redirect to `http`. An application that has handled the POST
 * can send the same redirect, but usually not for a HEAD. Resolves with the `https` form of such a location.
 */
async function secureLocation(request: OutboundRequest, location: string, signal: AbortSignal, deadline: number): Promise<string> {
  const { method, url } = request;
  if (method !== 'POST' || url.protocol !== 'https:' || !URL.canParse(location)) return location;
  const { protocol, hostname, pathname, search } = new URL(location);
  if (protocol !== 'http:' || hostname !== url.hostname || pathname !== `${url.pathname}/` || search !== url.search) return location;
  const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => !/^content-/i.test(name)));
  const probe = async (safeMethod: string): Promise<IncomingMessage | undefined> => {
    // An unanswered probe must not make the job time out, because its retry would repeat the POST.
    const idleMs = Math.max(1, Math.min(MAX_PROBE_MS, (deadline - performance.now()) / 4));
    return (await exchange({ method: safeMethod, url, headers, body: null }, signal, idleMs).catch(() => undefined))?.destroy();
  };
  const isSameRedirect = (reply?: IncomingMessage): boolean => reply?.statusCode === 301 && reply.headers.location === location;
  if (!isSameRedirect(await probe('HEAD'))) return location;
  // An application may add slashes to its pages too. A web server redirects every method, or rejects OPTIONS for a directory.
  const options = await probe('OPTIONS');
  const isWebServer = isSameRedirect(options) || (options?.statusCode === 405 && !options.headers.allow?.includes('POST'));
  return isWebServer ? Object.assign(new URL(url), { pathname }).href : location;
}

/** As in browsers, a 303 leads to a GET without a body, and so does a 301 or 302 after a POST, unless the endpoint has moved. */
function redirected(request: OutboundRequest, status: number, location: string): OutboundRequest {
  if (!URL.canParse(location, request.url.href)) throw new OutboundRefusal('a redirect has an invalid location');
  const url = new URL(location, request.url);
  const drops = status === 303 || (status < 303 && request.method === 'POST' && !hasMoved(status, request.url, url));
  const kept = Object.entries(request.headers).filter(([name]) => {
    if (url.origin !== request.url.origin && CREDENTIALS.test(name)) return false;
    return !(drops && /^content-/i.test(name));
  });
  const headers = Object.fromEntries(kept);
  return drops ? { method: request.method === 'HEAD' ? 'HEAD' : 'GET', url, headers, body: null } : { ...request, url, headers };
}

/** Distinguishes a new address of the same endpoint from the result page of a POST that was handled, and must not be sent again. */
function hasMoved(status: number, from: URL, to: URL): boolean {
  // An application behind a proxy that terminates TLS redirects to its own pages with `http`.
  if (from.protocol === 'https:' && to.protocol === 'http:') return false;
  if (from.search !== to.search) return false;
  if (from.pathname !== to.pathname) return status === 301 && from.pathname.replace(/\/$/, '') === to.pathname.replace(/\/$/, '');
  // A form often responds with a 302 to the home page of another site.
  return from.origin !== to.origin && (status === 301 || to.pathname !== '/');
}

/** Shows only the origin, because a path or a query can hold a secret that no pattern recognizes, as Slack's webhook URLs do. */
function redirectText(status: number, from: OutboundRequest, to: OutboundRequest): string {
  const dropped = Object.keys(from.headers).filter((name) => !(name in to.headers));
  if (from.body !== to.body) dropped.unshift('the body');
  return `${status} redirect: ${to.method} to ${to.url.origin}${dropped.length > 0 ? `, without ${dropped.join(' or ')}` : ''}`;
}

/** This much of the body is enough to show the reason, and still fits in a list of jobs. */
const MAX_BODY_CHARACTERS = 500;

/** Describes a failed response in one line. The request's secrets are masked, because servers often echo them. */
export function refusalText(status: number, body: string, request: Pick<OutboundRequest, 'url' | 'headers'> & { body?: unknown }): string {
  const { url, headers } = request;
  const mask = maskerFor({ url: url.href, headers, body: request.body }, headerSecrets(headers));
  const text = mask(body)
    // Control characters would reach the terminal of a reader.
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim();
  const shown = text.length > MAX_BODY_CHARACTERS ? `${text.slice(0, MAX_BODY_CHARACTERS).toWellFormed()}...` : text;
  return `the response was ${status}${shown === '' ? '' : `: ${shown}`}`;
}

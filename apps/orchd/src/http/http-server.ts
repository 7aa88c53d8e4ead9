import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { HttpErrorCode } from '@orchd/api';
import { accessProblem, errorAnswer, foreignProblem, HttpProblem, type StorageStream } from '@orchd/api/internal';
import { OrchdError } from '@orchd/storage';
import { STREAM_PROTOCOL } from '@orchd/storage/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from 'fastify';
import { STATUS_CODES, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { maxConnections } from '../life-cycle/open-files.js';
import type { ServicePhase } from '../life-cycle/service-phase.js';
import { acceptOnlyJson } from './json-body.js';
import { unknownHostProblem, type Exposure } from './open-hosts.js';

const MIB = 1024 * 1024;
const BATCH_BODY_LIMIT = 16 * MIB;
/** Probes are answered in every phase, because they report the phase. */
const PROBES = /^\/(healthz|readyz)$/;
/** The dashboard and its files are public, because the page itself asks for the token. */
const PAGE = /^\/dashboard(\/|$)/;
/** The response to an unknown path lists those of these paths that the service has. */
const ENTRY_POINTS = ['/dashboard', '/openapi.json', '/healthz', '/readyz'];
/** Remote workers can keep and finish their jobs during a shutdown. */
const DELIVERY_CALLS = /^\/work\/(extend|ack|nack|release)$/;
/** These calls only change the storage, so they are safe during a shutdown if the storage outlasts the process. */
const STORED_CALLS = /^\/(jobs|queues|schedules)(\/|$)/;
/** When the server closes, requests that are still being read get this long before their sockets are destroyed. */
const CLOSE_GRACE_MS = 1000;

/** The options of Fastify that apply both to the service and to the API inside an application. */
export const SERVER_OPTIONS = {
  bodyLimit: MIB,
  // The limit is as high as that of a URL, so that an overlong ID is an invalid ID (400) rather than an unknown route.
  routerOptions: { maxParamLength: 16 * 1024, ignoreTrailingSlash: true },
  return503OnClosing: false,
  // No Nest middleware is used, and its engine would add a cost to every request.
  skipMiddie: true,
  frameworkErrors: (error: Error, _request: FastifyRequest, reply: FastifyReply): void => {
    const { body, headers } = errorAnswer(error);
    void reply.status(body.statusCode).headers(headers).send(body);
  },
};

export interface HttpSettings extends Exposure {
  readonly keepAliveMs: number;
  /** The kind of storage. With `memory`, a shutdown rejects new jobs, because they would be lost. */
  readonly storage?: string;
}

/**
 * Creates the HTTP server. The hooks below run in this order before a request reaches a controller.
 *
 * @param warn logs problems that cannot be reported to a client
 */
export function createHttpAdapter(phase: ServicePhase, warn: (message: string) => void, settings: HttpSettings): FastifyAdapter {
  const { apiTokens, keepAliveMs, storage } = settings;
  const adapter = new FastifyAdapter({
    ...SERVER_OPTIONS,
    keepAliveTimeout: keepAliveMs,
    // The first two timeouts disconnect a client that sends slowly, and the third one a client that does not read its response.
    requestTimeout: 30_000,
    http: { headersTimeout: 10_000, connectionsCheckingInterval: 1000, requireHostHeader: false, shouldUpgradeCallback },
    connectionTimeout: 120_000,
    forceCloseConnections: 'idle',
    clientErrorHandler: answerBrokenRequest,
  });
  const server = adapter.getInstance<FastifyInstance>();
  allowLargeBatches(server);

  // Reading all pending requests before handling the first saves a third of the CPU time under load (POST /jobs, memory storage).
  server.addHook('onRequest', (_request, _reply, done) => {
    setImmediate(done);
  });
  // Access is checked before the body is read.
  server.addHook('onRequest', (request, reply, done) => {
    // Otherwise a load balancer would reuse the connection after this process has exited.
    if (phase.current === 'draining') reply.header('connection', 'close');
    if (request.is404 && /^\/(\?|$)/.test(request.url) && isBrowsing(request) && server.hasRoute({ method: 'GET', url: '/dashboard' })) {
      // The target is relative, so that it is also correct behind a proxy that changes the path.
      void reply.redirect('./dashboard');
      return;
    }
    const route = request.routeOptions.url ?? '';
    const isProbe = PROBES.test(route);
    const isPublic = isProbe || PAGE.test(route);
    const badHost = missingHostProblem(request) ?? (isProbe ? null : unknownHostProblem(request.headers.host, settings));
    done(badHost ?? (isPublic ? foreignProblem(request) : accessProblem(request, apiTokens)) ?? undefined);
  });
  // The phase is checked again after the body has arrived. A shutdown may have started since, and a rejection promises that nothing was
  // done (R15).
  const inPhase: onRequestHookHandler = (request, _reply, done) => done(phaseProblem(phase, request, storage !== 'memory') ?? undefined);
  server.addHook('onRequest', inPhase).addHook('preHandler', inPhase);
  rejectUnknownRoutes(server, ENTRY_POINTS);
  acceptOnlyJson(server);

  const node = server.server;
  node.on('checkExpectation', rejectExpectation);
  node.maxConnections = maxConnections();
  node.once('drop', () => warn(`rejecting connections: ${node.maxConnections} are open, which is all that the limit on open files allows`));
  // The total header size is already limited. A limit on the count would silently drop headers, possibly Idempotency-Key.
  node.maxHeadersCount = 0;
  // A client that has closed its sending side still gets its response.
  Object.assign(node, { httpAllowHalfOpen: true });
  // Closing waits for requests in flight, so a slow upload would delay it indefinitely.
  server.addHook('preClose', (done) => {
    setTimeout(() => node.closeAllConnections(), CLOSE_GRACE_MS).unref();
    done();
  });
  return adapter;
}

/** RFC 9112 requires a Host header in HTTP/1.1. Node's own check would respond without a body. */
function missingHostProblem({ headers, raw }: FastifyRequest): HttpProblem | null {
  if (headers.host !== undefined || raw.httpVersionMinor === 0) return null;
  return new HttpProblem('malformed_request', 'the request must have a Host header');
}

function isBrowsing({ method, headers }: FastifyRequest): boolean {
  return method === 'GET' && /\btext\/html\b/i.test(headers.accept ?? '');
}

function phaseProblem({ current }: ServicePhase, request: FastifyRequest, isPersistent: boolean): OrchdError | null {
  if (current === 'running') return null;
  const route = request.routeOptions.url ?? '';
  // The page explains what the service waits for. A script that polls its address must still see that the service is not ready.
  if (route === '/dashboard' ? isBrowsing(request) : PAGE.test(route)) return null;
  if (current === 'starting') return PROBES.test(route) ? null : new OrchdError('starting', 'the service is still starting');
  if (request.method !== 'POST' || DELIVERY_CALLS.test(route) || (isPersistent && STORED_CALLS.test(route))) return null;
  return new OrchdError('draining', 'the service is shutting down');
}

export function allowLargeBatches(server: FastifyInstance): void {
  server.addHook('onRoute', (route) => {
    if (route.url === '/jobs/batch' || route.url === '/work/ack') route.bodyLimit = BATCH_BODY_LIMIT;
  });
}

/** Responds with 405 to a wrong method, which both Fastify and Nest would treat as a 404. */
export function rejectUnknownRoutes(server: FastifyInstance, suggestions: readonly string[] = []): void {
  const routes: { readonly pattern: RegExp; readonly methods: readonly string[] }[] = [];
  server.addHook('onRoute', ({ method, url }) => {
    routes.push({ pattern: new RegExp(`^${url.replace(/:[^/]+/g, '[^/]+')}/?$`), methods: [method].flat() });
  });
  server.addHook('onRequest', ({ is404, url }, _reply, done) => {
    if (!is404) return done();
    const path = url.split('?', 1)[0]!;
    const allow = [...new Set(routes.flatMap(({ pattern, methods }) => (pattern.test(path) ? methods : [])))].sort().join(', ');
    if (allow !== '') return done(new HttpProblem('method_not_allowed', `this route allows only ${allow}`, { headers: { allow } }));
    const served = suggestions.filter((known) => server.hasRoute({ method: 'GET', url: known })).join(', ');
    done(new HttpProblem('not_found', `there is nothing at this address${served && `; try ${served}`}`));
  });
}

const PROBLEMS: Readonly<Record<string, [HttpErrorCode, string]>> = {
  HPE_HEADER_OVERFLOW: ['headers_too_large', 'the header fields are too large'],
  ERR_HTTP_REQUEST_TIMEOUT: ['request_timeout', 'the request took too long'],
};

/** Input that Node's parser rejects never becomes a request, so the error response is written to the socket directly. */
function answerBrokenRequest(error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || socket.destroyed) return;
  answerOnSocket(
    socket,
    new HttpProblem(...(PROBLEMS[error.code ?? ''] ?? (['malformed_request', 'the request is not valid HTTP'] as const))),
  );
}

function answerOnSocket(socket: Socket, error: unknown): void {
  const { body } = errorAnswer(error);
  const text = JSON.stringify(body);
  const head = [
    `HTTP/1.1 ${body.statusCode} ${STATUS_CODES[body.statusCode]}`,
    'content-type: application/json; charset=utf-8',
    `content-length: ${Buffer.byteLength(text)}`,
    'connection: close',
  ];
  if (socket.writable) socket.write(`${head.join('\r\n')}\r\n\r\n${text}`);
  socket.destroySoon();
}

/** Node handles `Expect: 100-continue`. No other expectation is supported. */
function rejectExpectation(_request: IncomingMessage, response: ServerResponse): void {
  const { body } = errorAnswer(new HttpProblem('expectation_failed', 'the only supported expectation is 100-continue'));
  response.writeHead(body.statusCode, { 'content-type': 'application/json; charset=utf-8', connection: 'close' });
  response.end(JSON.stringify(body));
}

/**
 * Some clients, such as Java's, offer an upgrade to `h2c` on ordinary requests, and those must still reach the routes. A request with a body
 * is not upgraded either, because Node would pass the listener a plain stream instead of the socket.
 */
function shouldUpgradeCallback({ headers }: IncomingMessage): boolean {
  return headers.upgrade === STREAM_PROTOCOL && headers['transfer-encoding'] === undefined && !Number(headers['content-length']);
}

/**
 * Serves the storage stream at `GET /storage`. It stays available while the service drains, because the storage is still open.
 *
 * @param stream null if this process accepts no jobs
 */
export function serveStorageStream(fastify: FastifyInstance, phase: ServicePhase, stream: StorageStream | null, exposure: Exposure): void {
  fastify.addHook('preClose', async () => stream?.close());
  fastify.server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    socket.on('error', () => undefined);
    try {
      if (stream === null || request.method !== 'GET' || request.url !== '/storage') {
        throw new HttpProblem('not_found', 'there is nothing at this address');
      }
      const problem = unknownHostProblem(request.headers.host, exposure);
      if (problem) throw problem;
      if (phase.current === 'starting') throw new OrchdError('starting', 'the service is still starting');
      stream.accept(request, socket, head);
    } catch (error) {
      answerOnSocket(socket, error);
    }
  });
}

import { FastifyAdapter } from '@nestjs/platform-fastify';
import { OrchdError } from '@orchd/storage';
import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from 'fastify';
import { accessProblem, errorAnswer, foreignProblem, HttpProblem } from '@orchd/api';
import { mostConnections } from '../life-cycle/open-files.js';
import type { ServicePhase } from '../life-cycle/service-phase.js';
import { answerBrokenRequest, refuseExpectation } from './broken-requests.js';
import { acceptOnlyJson } from './json-body.js';

const MIB = 1024 * 1024;
const BATCH_BODY_LIMIT = 16 * MIB;
/** Answered in every phase: they tell which one it is. */
const PROBES = /^\/(healthz|readyz)$/;
/** The page that asks for the token, and its files. */
const PAGE = /^\/dashboard(\/|$)/;
/** Requests still being read when the server closes get this long; then their sockets are cut. */
const CLOSE_GRACE_MS = 1000;

export interface HttpSettings {
  /** Requests must show one of them; none: nothing. */
  readonly apiTokens: readonly string[];
  /** How long a connection is kept without a request. */
  readonly keepAliveMs: number;
}

/**
 * The server of the service. What a request passes before a controller sees it stands here, in this order.
 *
 * @param warn for the log: what no client is told
 */
export function createHttpAdapter(
  phase: ServicePhase,
  warn: (message: string) => void,
  { apiTokens, keepAliveMs }: HttpSettings,
): FastifyAdapter {
  const adapter = new FastifyAdapter({
    bodyLimit: MIB,
    // Not less than a URL may have: an over-long id is then a bad id (400), not an unknown address.
    routerOptions: { maxParamLength: 16 * 1024, ignoreTrailingSlash: true },
    keepAliveTimeout: keepAliveMs,
    // A client that trickles its bytes loses its socket after these, one that does not read its answer after the last.
    requestTimeout: 30_000,
    http: { headersTimeout: 10_000, connectionsCheckingInterval: 1000, requireHostHeader: false },
    connectionTimeout: 120_000,
    forceCloseConnections: 'idle',
    return503OnClosing: false,
    // No Nest middleware is used; its engine would cost each request a walk through it.
    skipMiddie: true,
    clientErrorHandler: answerBrokenRequest,
    frameworkErrors: (error: Error, _request: FastifyRequest, reply: FastifyReply) => {
      const { body, headers } = errorAnswer(error);
      void reply.status(body.statusCode).headers(headers).send(body);
    },
  });
  const server = adapter.getInstance<FastifyInstance>();
  server.addHook('onRoute', (route) => {
    if (route.url === '/jobs/batch') route.bodyLimit = BATCH_BODY_LIMIT;
  });

  // All that has arrived is read before the first of it is worked on: under load a third less CPU time per request (POST /jobs, memory storage).
  server.addHook('onRequest', (_request, _reply, done) => {
    setImmediate(done);
  });
  // Before the body is read.
  server.addHook('onRequest', (request, reply, done) => {
    // A balancer that keeps its connections would send the next request to a process that is gone by then.
    if (phase.current === 'draining') reply.header('connection', 'close');
    const route = request.routeOptions.url ?? '';
    const isPublic = PROBES.test(route) || PAGE.test(route);
    done(hostProblem(request) ?? (isPublic ? foreignProblem(request) : accessProblem(request, apiTokens)) ?? undefined);
  });
  // Again when it has come: a shutdown may have begun meanwhile, and a refusal means "not done and never will be" (R15).
  const inPhase: onRequestHookHandler = (request, _reply, done) => done(phaseProblem(phase, request) ?? undefined);
  server.addHook('onRequest', inPhase).addHook('preHandler', inPhase);
  refuseUnknownAddresses(server);
  acceptOnlyJson(server);

  const node = server.server;
  node.on('checkExpectation', refuseExpectation);
  node.maxConnections = mostConnections();
  node.once('drop', () => warn(`connections are refused: ${node.maxConnections} are open, and the limit of open files allows no more`));
  // The size of the header is bounded; fields beyond a number would be dropped without a word, and Idempotency-Key may be one of them.
  node.maxHeadersCount = 0;
  // A client that has said all it had to say is answered too.
  Object.assign(node, { httpAllowHalfOpen: true });
  // Closing waits for the requests in flight, and a slow upload would make it wait for its client.
  server.addHook('preClose', (done) => {
    setTimeout(() => node.closeAllConnections(), CLOSE_GRACE_MS).unref();
    done();
  });
  return adapter;
}

/** As RFC 9112 asks of every request of HTTP/1.1. Node would refuse without a body. */
function hostProblem({ headers, raw }: FastifyRequest): HttpProblem | null {
  if (headers.host !== undefined || raw.httpVersionMinor === 0) return null;
  return new HttpProblem('malformed_request', 'the request must have a Host header');
}

function phaseProblem({ current }: ServicePhase, { method, routeOptions }: FastifyRequest): OrchdError | null {
  if (current === 'starting' && !PROBES.test(routeOptions.url ?? '')) return new OrchdError('starting', 'the service is still starting');
  if (current === 'draining' && method === 'POST') return new OrchdError('draining', 'the service is shutting down');
  return null;
}

/** Fastify knows a wrong method from an unknown address as little as Nest does: both are its 404. */
function refuseUnknownAddresses(server: FastifyInstance): void {
  const routes: { readonly pattern: RegExp; readonly methods: readonly string[] }[] = [];
  server.addHook('onRoute', ({ method, url }) => {
    routes.push({ pattern: new RegExp(`^${url.replace(/:[^/]+/g, '[^/]+')}/?$`), methods: [method].flat() });
  });
  server.addHook('onRequest', ({ is404, url }, _reply, done) => {
    if (!is404) return done();
    const path = url.split('?', 1)[0]!;
    const allow = [...new Set(routes.flatMap(({ pattern, methods }) => (pattern.test(path) ? methods : [])))].sort().join(', ');
    if (allow === '') return done(new HttpProblem('not_found', 'there is nothing at this address'));
    done(new HttpProblem('method_not_allowed', `this address answers to ${allow}`, { headers: { allow } }));
  });
}

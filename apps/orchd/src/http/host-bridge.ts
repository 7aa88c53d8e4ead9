import { HttpProblem } from '@orchd/api/internal';
import type { HttpHandler, NodeResponse } from '@orchd/api/handler-types';
import { request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders, type Server, type ServerResponse } from 'node:http';
import { duplexPair, pipeline, Readable, type Duplex } from 'node:stream';

/** These headers describe one connection, so they are not passed on. Names with a colon are the pseudo-headers of HTTP/2. */
const HOP_BY_HOP = /^(:|(connection|keep-alive|transfer-encoding|upgrade|expect|te|trailer)$)/;
const BODY_IS_GONE =
  'the application has read the request body without setting request.body; in Fastify, pass request and reply rather than their raw objects';

/** Where a request to the inner server came from. */
interface Origin {
  /** The object that the application passed to `node` or `fetch`. */
  readonly request: object;
  /** The path and the query that the client sent, including the mount path. */
  readonly url: string;
  /** The inner server responds with this error instead of running a route. */
  readonly problem?: Error | undefined;
  /** Whether the application has parsed the body, which may have rounded its numbers. */
  readonly wasParsed?: boolean;
}

interface Message extends Origin {
  readonly method: string | undefined;
  /** What is left of `url` after the framework has stripped its own mount path. */
  readonly strippedUrl: string;
  readonly headers: OutgoingHttpHeaders;
  readonly body: Readable | null;
}

/** The fields that Express and Fastify add to a request. */
interface FrameworkFields {
  readonly originalUrl?: string;
  readonly body?: unknown;
}

/**
 * Passes an application's requests to an HTTP server that does not listen. Each request gets a connection in memory, so streaming,
 * backpressure and disconnects work as they do on a socket, and the application's own request object is never changed.
 */
export class HostBridge {
  readonly #origins = new WeakMap<Duplex, Origin>();
  readonly #path: string;

  constructor(
    private readonly server: Server,
    path: string,
  ) {
    this.#path = `/${path}`.replace(/\/+/g, '/').replace(/\/$/, '');
  }

  originOf({ socket }: IncomingMessage): Origin {
    return this.#origins.get(socket)!;
  }

  readonly node: HttpHandler['node'] = (request, reply) => {
    const raw = 'raw' in request ? request.raw : request;
    const response = takeOver(reply);
    const { method, url: strippedUrl = '/' } = raw;
    const { originalUrl: url = strippedUrl, body } = request as FrameworkFields;
    const gone = new AbortController();
    // The client may have left while the application's login was running.
    if (response.destroyed) return;
    response.once('close', () => gone.abort());
    this.#send({ request, method, url, strippedUrl, ...contentOf(raw, body) }, gone.signal)
      .then((answer) => {
        response.writeHead(answer.statusCode!, endToEnd(answer.headers));
        // A failure means that one side has disconnected, and `pipeline` then closes the other.
        pipeline(answer, response, () => undefined);
      })
      .catch(() => response.destroy());
  };

  readonly fetch: HttpHandler['fetch'] = async (request) => {
    const { method, signal } = request;
    const { host, pathname, search } = new URL(request.url);
    const url = ('nextUrl' in request ? nextBasePath(this.#path, pathname) : '') + pathname + search;
    const headers = { host, ...Object.fromEntries(request.headers) };
    const problem = request.bodyUsed
      ? new Error('the application has read the request body; let it read request.clone() instead')
      : undefined;
    const body = request.body && !problem ? Readable.fromWeb(request.body) : null;
    const answer = await this.#send({ request, method, url, strippedUrl: url, headers, body, problem }, signal);
    const hasBody = method !== 'HEAD' && answer.statusCode !== 204;
    if (!hasBody) answer.resume();
    return new Response(hasBody ? webStream(answer) : null, {
      status: answer.statusCode!,
      headers: endToEnd(answer.headers) as Record<string, string>,
    });
  };

  /** Resolves when the head of the response has arrived. Aborting the signal, or destroying the response, closes the connection. */
  #send({ method, headers, body, strippedUrl, ...origin }: Message, signal: AbortSignal): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const path = this.#path === '' ? strippedUrl : below(this.#path, origin.url);
      const problem = path === null ? new HttpProblem('not_found', `the API is mounted at ${this.#path}`) : origin.problem;
      const createConnection = (): Duplex => this.#connect({ ...origin, problem });
      const sent = httpRequest({ method, path, headers: endToEnd(headers), setHost: false, signal, createConnection }, resolve);
      sent.on('error', reject);
      if (body === null) {
        // Without a length, Node would send a POST in chunks, which the server takes for a body.
        sent.setHeader('content-length', 0);
        sent.end();
        return;
      }
      // By default, Node would send the body of a DELETE without a length.
      sent.useChunkedEncodingByDefault = true;
      body.on('error', (error) => sent.destroy(error)).pipe(sent);
      // After an early response, the rest of the body is discarded, so that a client that is still sending receives the response.
      sent.once('close', () => body.unpipe(sent).resume());
    });
  }

  #connect(origin: Origin): Duplex {
    const [client, server] = duplexPair();
    client.once('close', () => server.destroy());
    server.once('close', () => client.destroy());
    this.#origins.set(server, origin);
    this.server.emit('connection', server);
    return client;
  }
}

/** Returns the URL without the mount path, or null if it is outside that path. */
function below(path: string, url: string): string | null {
  const rest = url.slice(path.length);
  return url.startsWith(path) && /^([/?]|$)/.test(rest) ? rest.replace(/^\/?/, '/') : null;
}

/** Next.js removes its `basePath` from the URL of a request. Returns the start of the mount path that is missing for that reason. */
function nextBasePath(path: string, pathname: string): string {
  const start = [...path.matchAll(/[/]/g)].find(({ index }) => below(path.slice(index), pathname) !== null);
  return path.slice(0, start?.index ?? 0);
}

/** Returns the Node response of a Fastify reply, with the headers that the application has set. Fastify then leaves it alone. */
function takeOver(reply: NodeResponse): ServerResponse {
  if (!('raw' in reply)) return reply;
  for (const [name, value] of Object.entries(reply.getHeaders() as OutgoingHttpHeaders)) {
    if (value !== undefined) reply.raw.setHeader(name, value);
  }
  reply.hijack();
  return reply.raw;
}

/** A body that the framework has parsed is serialized again, so that the same rules apply to it as to any other. */
function contentOf(request: IncomingMessage, parsed: unknown): Pick<Message, 'headers' | 'body' | 'problem' | 'wasParsed'> {
  const headers = { host: request.headers[':authority'] as string | undefined, ...request.headers };
  if (!request.readableEnded) return { headers, body: request };
  if (!request.readableDidRead) return { headers, body: null };
  if (parsed === undefined) return { headers, body: null, problem: new Error(BODY_IS_GONE) };
  const isRaw = Buffer.isBuffer(parsed) || isRawText(request, parsed);
  const bytes = Buffer.from(isRaw ? parsed : JSON.stringify(parsed));
  const sent = { ...headers, 'content-length': bytes.length, 'content-encoding': undefined };
  return { headers: sent, body: Readable.from(bytes), wasParsed: !isRaw };
}

/** A string is either the unparsed body or a parsed JSON string, such as the value of a signal. Only the latter had room for its quotes. */
function isRawText({ headers }: IncomingMessage, parsed: unknown): parsed is string {
  if (typeof parsed !== 'string') return false;
  return headers['content-encoding'] !== undefined || Number(headers['content-length'] ?? 0) < Buffer.byteLength(JSON.stringify(parsed));
}

function endToEnd(headers: OutgoingHttpHeaders): OutgoingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name, value]) => value !== undefined && !HOP_BY_HOP.test(name)));
}

/** `Readable.toWeb` is not used, because in Node 26.1 and Deno it can throw an uncaught error after the stream was cancelled. */
function webStream(answer: IncomingMessage): ReadableStream<Uint8Array> {
  const chunks: AsyncIterator<Buffer, undefined> = answer[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel() {
      answer.destroy();
    },
  });
}

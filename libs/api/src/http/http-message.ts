import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';

/** The parts of a request that Fastify and Express have in common. */
export interface HttpRequest<Param extends string = never> {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly params: Readonly<Record<Param, string>>;
  readonly query: Readonly<Record<string, unknown>>;
  readonly body?: unknown;
  /** The body as the client sent it. The service keeps it, and so does an application with Nest's option `rawBody`. */
  readonly rawBody?: Buffer | string | undefined;
  /** Only Fastify has this field. An Express request is the Node request itself. */
  readonly raw?: IncomingMessage;
}

/** The parts of a reply that Fastify and Express have in common. */
export interface HttpReply {
  status(code: number): HttpReply;
  header(name: string, value: string): HttpReply;
  removeHeader(name: string): unknown;
  send(body: unknown): unknown;
  readonly raw?: ServerResponse;
  /** Only Fastify has these two methods. */
  hijack?(): unknown;
  getHeaders?(): OutgoingHttpHeaders;
}

export function isRead({ method }: HttpRequest): boolean {
  return method === 'GET' || method === 'HEAD';
}

/** Whether the headers announce a body. */
export function sendsBody({ headers }: HttpRequest): boolean {
  return Number(headers['content-length'] ?? 0) > 0 || headers['transfer-encoding'] !== undefined;
}

export function sendsJson({ headers }: HttpRequest): boolean {
  return /^application\/json\s*(;|$)/i.test(headers['content-type'] ?? '');
}

export function nodeRequest(request: HttpRequest): IncomingMessage {
  return request.raw ?? (request as unknown as IncomingMessage);
}

export function nodeResponse(reply: HttpReply): ServerResponse {
  return reply.raw ?? (reply as unknown as ServerResponse);
}

/** Returns the Node response for a route that writes it directly. Headers that the application has set, such as those of CORS, are kept. */
export function takeOver(reply: HttpReply): ServerResponse {
  const response = nodeResponse(reply);
  for (const [name, value] of Object.entries(reply.getHeaders?.() ?? {})) if (value !== undefined) response.setHeader(name, value);
  reply.hijack?.();
  return response;
}

/**
 * Keeps the connection open when a response is sent before the whole request has arrived. Closing it with unread bytes would reset it, and
 * a client that is still sending would miss the response. Node discards the rest of the request, and the connection is then closed if it
 * was going to be.
 */
export function keepUntilRead(reply: HttpReply): void {
  const response = nodeResponse(reply);
  if (response.req.complete) return;
  const closes = !response.shouldKeepAlive;
  // Fastify asks to close the connection whenever it rejects a body.
  reply.removeHeader('connection');
  response.shouldKeepAlive = true;
  if (closes) response.req.once('end', () => response.req.socket.end());
}

/** Returns a signal that aborts when the client disconnects or the response has been sent. */
export function whenGone(reply: HttpReply): AbortSignal {
  const gone = new AbortController();
  const response = nodeResponse(reply);
  const { socket } = response.req;
  // Without a reason, aborting creates a `DOMException`, which is slow.
  const abort = (): void => gone.abort('gone');
  // On a server that allows half-open connections, this event is the only sign that the client has left.
  socket.once('end', abort);
  response.once('close', () => {
    socket.off('end', abort);
    abort();
  });
  return gone.signal;
}

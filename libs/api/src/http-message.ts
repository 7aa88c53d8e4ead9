import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';

/** What the requests of Fastify and of Express have in common. */
export interface HttpRequest<Param extends string = never> {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly params: Readonly<Record<Param, string>>;
  readonly query: Readonly<Record<string, unknown>>;
  readonly body?: unknown;
  /** Fastify's alone; Express has Node's request itself. */
  readonly raw?: IncomingMessage;
}

/** What their replies have in common. */
export interface HttpReply {
  status(code: number): HttpReply;
  header(name: string, value: string): HttpReply;
  removeHeader(name: string): unknown;
  send(body: unknown): unknown;
  redirect(url: string): unknown;
  readonly raw?: ServerResponse;
}

export function nodeRequest(request: HttpRequest): IncomingMessage {
  return request.raw ?? (request as unknown as IncomingMessage);
}

function nodeResponse(reply: HttpReply): ServerResponse {
  return reply.raw ?? (reply as unknown as ServerResponse);
}

/**
 * For an answer that leaves before its request has arrived. To close the connection with bytes unread would reset it, and a client that still
 * sends would meet that before the answer. So Node reads the rest and throws it away; then the connection is closed, where it was to be.
 */
export function keepUntilRead(reply: HttpReply): void {
  const response = nodeResponse(reply);
  if (response.req.complete) return;
  const closes = !response.shouldKeepAlive;
  // Fastify wants a connection closed after every body that it refused.
  reply.removeHeader('connection');
  response.shouldKeepAlive = true;
  if (closes) response.req.once('end', () => response.req.socket.end());
}

/** Fires when the client is gone, or has been answered. */
export function whenGone(reply: HttpReply): AbortSignal {
  const gone = new AbortController();
  const response = nodeResponse(reply);
  const { socket } = response.req;
  const abort = (): void => gone.abort();
  // A server that lets clients end their half of a connection sees by that alone that they are gone.
  socket.once('end', abort);
  response.once('close', () => {
    socket.off('end', abort);
    abort();
  });
  return gone.signal;
}

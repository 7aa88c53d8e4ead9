import { Catch, HttpException, Logger, type ArgumentsHost, type ExceptionFilter } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { STATUS_CODES } from 'node:http';
import { errorAnswer } from './error-answer.js';
import { keepUntilRead, type HttpReply, type HttpRequest } from './http-message.js';

const answered = new WeakSet<HttpReply>();

/** Records that a response is on its way. Fastify may send it later, so `isHeadersSent` alone would allow a second one. */
export function markAnswered(reply: HttpReply): void {
  answered.add(reply);
}

/** Sends every error in the API's format, whether it comes from the framework, the API or the storage. It logs unexpected errors. */
@Catch()
export class HttpErrorFilter implements ExceptionFilter {
  readonly #logger = new Logger('HTTP');

  constructor(private readonly host: HttpAdapterHost) {}

  catch(error: unknown, context: ArgumentsHost): void {
    const reply = context.switchToHttp().getResponse<HttpReply>();
    if (answered.has(reply) || this.host.httpAdapter.isHeadersSent(reply)) return;
    markAnswered(reply);
    const health = failedHealthCheck(error);
    if (health) {
      reply.status(503).send(health);
      return;
    }
    const { body, headers } = errorAnswer(error);
    if (body.code === 'internal') {
      const { method, url } = context.switchToHttp().getRequest<HttpRequest>();
      this.#logger.error(`${method} ${url.split('?', 1)[0]} failed: ${String(error)}`, (error as Error | null)?.stack);
    }
    keepUntilRead(reply);
    for (const [name, value] of Object.entries(headers)) reply.header(name, value);
    reply.status(body.statusCode).send({ ...body, message: this.messageOf(error) ?? body.message });
  }

  /** Returns the message that replaces the standard one, if any. */
  protected messageOf(_error: unknown): string | undefined {
    return undefined;
  }
}

/** Inside a route, an `HttpException` comes from the application, usually from a guard, so its message is meant for the user. */
@Catch()
export class RouteErrorFilter extends HttpErrorFilter {
  protected override messageOf(error: unknown): string | undefined {
    if (!(error instanceof HttpException) || error.getStatus() === 500) return undefined;
    const nestDefaults = [STATUS_CODES[error.getStatus()], 'Forbidden resource', ''];
    return nestDefaults.includes(error.message) ? undefined : error.message;
  }
}

/** A failed `/readyz` keeps the Terminus format, which probes and operators expect. */
function failedHealthCheck(error: unknown): object | null {
  const body = error instanceof HttpException ? error.getResponse() : null;
  return typeof body === 'object' && body !== null && 'details' in body ? body : null;
}

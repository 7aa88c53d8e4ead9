import { Catch, Logger, type ArgumentsHost, type ExceptionFilter } from '@nestjs/common';
import { JobFailedError, ResultTimeoutError } from '@orchd/queue';
import { loggable } from '@orchd/queue/internal';
import { InvalidArgumentError, OrchdError } from '@orchd/storage/core';
import { isUndecryptable, problemOf } from '@orchd/storage/internal';
import type { ServerResponse } from 'node:http';
import { ERROR_STATUS } from '../display/index.js';
import { answer, type ErrorAnswer } from './error-answer.js';
import { nodeResponse, type HttpReply } from './http-message.js';

const JSON_TYPE = 'application/json; charset=utf-8';
const logger = new Logger('OrchdExceptionFilter');

/**
 * Gives an `OrchdError` from your own controllers the status that orchd's API uses, such as 400 for an invalid payload. Without this
 * filter, Nest responds with 500. Register it as `{ provide: APP_FILTER, useClass: OrchdExceptionFilter }`, or with `@UseFilters` or
 * `app.useGlobalFilters(new OrchdExceptionFilter())`. It works on Express and Fastify, and does not need `OrchdApiModule`.
 *
 * The body is an {@link ErrorDto}, and a 503 has a `Retry-After` header. The message of a 403 or 503 can contain the storage's address or
 * the name of a token, so it is logged and the client receives a generic one. The same applies to `JobFailedError` and
 * `ResultTimeoutError`, which quote the errors of the handler or the storage.
 */
@Catch(OrchdError)
export class OrchdExceptionFilter implements ExceptionFilter {
  /** Sends the response. In a GraphQL resolver or a microservice, it leaves the error to Nest's default handling. */
  catch(error: OrchdError, host: ArgumentsHost): void {
    // A gateway has no default handling after a filter, so the error would otherwise be lost.
    if (host.getType() === 'ws') logError(error);
    if (host.getType() !== 'http') return;
    const reply = host.switchToHttp().getResponse<HttpReply | ServerResponse>();
    // On Fastify, a middleware receives Node's response instead of a reply.
    const response = 'send' in reply ? nodeResponse(reply) : reply;
    const { body, headers } = publicAnswer(error);
    const allHeaders = { ...headers, 'content-type': JSON_TYPE };
    if (response.headersSent || body.message !== error.message) logError(error);
    if (response.headersSent) {
      response.end();
    } else if ('send' in reply) {
      for (const [name, value] of Object.entries(allHeaders)) reply.header(name, value);
      reply.status(body.statusCode).send(body);
    } else {
      response.writeHead(body.statusCode, allHeaders).end(JSON.stringify(body));
    }
  }
}

function logError({ code, message, stack }: OrchdError): void {
  logger.error(loggable(`${code}: ${message}`), stack && loggable(stack));
}

/** Unlike `errorAnswer`, this keeps the application's spelling of fields, and assumes that the client is not an operator. */
function publicAnswer(error: OrchdError): ErrorAnswer {
  const { code, message } = error;
  // An adapter can bring a newer copy of orchd, which has more codes.
  if (!Object.hasOwn(ERROR_STATUS, code)) return answer('internal', 'internal error');
  if (isUndecryptable(error)) return answer('conflict', 'the job cannot be read');
  if (error instanceof JobFailedError) return answer(code, 'the job failed or was cancelled');
  if (error instanceof ResultTimeoutError) return answer(code, 'the job was accepted, but its result is not available yet');
  if (code === 'forbidden') return answer(code, 'the job queue does not allow this operation');
  if (code === 'outcome_unknown') return answer(code, 'the job queue did not respond, but the request may have taken effect');
  if (ERROR_STATUS[code] >= 500) return answer(code, 'the job queue is unavailable');
  return answer(code, message, error instanceof InvalidArgumentError ? { [error.field]: problemOf(error) } : undefined);
}

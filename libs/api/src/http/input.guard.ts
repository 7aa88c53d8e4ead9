import { Injectable, Logger, type CanActivate, type ExecutionContext } from '@nestjs/common';
import type { HttpReply, HttpRequest } from './http-message.js';
import { invalidFields, type FieldProblems } from './http-problem.js';
import { operationOf, type OperationOptions } from './operation.js';
import { fieldPath, isJsonObject } from '../validation/check.js';
import { dtoFields, type DtoClass } from '../validation/dto-check.js';

const WARNING_HEADER = 'orchd-warning';
const MAX_NAMES_SHOWN = 5;

/**
 * Makes sure that no input is silently ignored, because it may have been meant to restrict the call, as in `?for=60` on a pause.
 * Undeclared input is rejected. A lenient route runs anyway, and reports the input in a response header and once in the log.
 */
@Injectable()
export class InputGuard implements CanActivate {
  readonly #log = new Logger('HTTP');
  readonly #logged = new Set<OperationOptions>();

  canActivate(context: ExecutionContext): boolean {
    const operation = operationOf(context.getHandler());
    if (operation === undefined) return true;
    const http = context.switchToHttp();
    const request = http.getRequest<HttpRequest>();
    const problems = undeclaredInput(operation, request);
    if (problems.size > 0 && !operation.lenient) throw invalidFields(problems);

    const ignored = [...problems.keys()];
    if (operation.body === undefined && !operation.anyBody && hasBodyWithoutFields(request)) ignored.push('body');
    if (ignored.length > 0) this.#warn(operation, ignored, http.getResponse<HttpReply>());
    return true;
  }

  #warn(operation: OperationOptions, ignored: readonly string[], reply: HttpReply): void {
    // The names come from the client, so they are encoded before they reach a header or the log.
    const names = ignored.slice(0, MAX_NAMES_SHOWN).map((name) => encodeURIComponent(name.toWellFormed()));
    const warning = `ignored input that this call does not accept: ${names.join(', ')}${ignored.length > names.length ? ', ...' : ''}`;
    reply.header(WARNING_HEADER, warning);
    if (this.#logged.has(operation)) return;
    this.#logged.add(operation);
    this.#log.warn(`${operation.id} ${warning} (logged once for each route)`);
  }
}

function undeclaredInput({ query, body, anyBody }: OperationOptions, request: HttpRequest): FieldProblems {
  const problems: FieldProblems = new Map();
  const add = (name: string, advice: string | null): unknown =>
    problems.set(fieldPath('', name), advice ?? 'is not a parameter of this call');
  for (const name of Object.keys(request.query)) {
    if (!declares(query, name)) add(name, declares(body, name) ? 'belongs in the request body' : null);
  }
  if (body === undefined && !anyBody && request.method !== 'GET' && request.method !== 'HEAD') {
    for (const name of Object.keys(request.body ?? {})) add(name, declares(query, name) ? 'belongs in the query string' : null);
  }
  return problems;
}

function declares(dto: DtoClass | undefined, name: string): boolean {
  return dto !== undefined && dtoFields(dto).has(name);
}

/** Detects a body that `undeclaredInput` cannot list: one that was sent with a GET, or that the application did not parse. */
function hasBodyWithoutFields({ method, headers, body }: HttpRequest): boolean {
  const isPresent = Number(headers['content-length'] ?? 0) > 0;
  return isPresent && (method === 'GET' || (body !== null && !isJsonObject(body)));
}

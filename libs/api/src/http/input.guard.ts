import { Injectable, Logger, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { nodeRequest, type HttpReply, type HttpRequest } from './http-message.js';
import { invalidFields, type FieldProblems } from './http-problem.js';
import { operationOf, type OperationOptions } from './operation.js';
import { undoRenaming } from './renamed-query.js';
import { fieldPath, isJsonObject } from '../validation/check.js';
import { dtoFields, type DtoClass } from '../validation/dto-check.js';

const WARNING_HEADER = 'orchd-warning';
const MAX_NAMES_SHOWN = 5;
const MAX_NAME_LENGTH = 100;

/**
 * Makes sure that no input is silently ignored, because it may have been meant to restrict the call, as in `?for=60` on a pause.
 * Undeclared input is rejected. An unparsed body, and a number that the JSON parser may have rounded, are reported in a response header and
 * once in the log.
 */
@Injectable()
export class InputGuard implements CanActivate {
  readonly #log = new Logger('HTTP');
  readonly #logged = new Set<string>();

  canActivate(context: ExecutionContext): boolean {
    const operation = operationOf(context.getHandler());
    if (operation === undefined) return true;
    const http = context.switchToHttp();
    const request = http.getRequest<HttpRequest>();
    const problems = undeclaredInput(operation, request);
    if (problems.size > 0) throw invalidFields(problems);

    const takesBody = operation.body !== undefined || operation.anyBody;
    const isUnparsed = hasUnparsedBody(request);
    const rounded = fieldWithUnsafeNumber(request.body);
    const warnings = Object.entries({
      'ignored input that this call does not accept': !takesBody && (isUnparsed || hasBodyWithoutFields(request)) ? ['body'] : [],
      'ignored input that was not parsed, which requires the content type application/json and a JSON parser in the application':
        takesBody && isUnparsed ? ['body'] : [],
      'may have rounded a number above 2^53, which should be sent as a string': rounded === undefined ? [] : [rounded],
    }).flatMap(([problem, fields]) => (fields.length > 0 ? [this.#warn(operation, problem, fields)] : []));
    if (warnings.length > 0) http.getResponse<HttpReply>().header(WARNING_HEADER, warnings.join('; '));
    return true;
  }

  /** Returns the warning, and logs it the first time. */
  #warn({ id }: OperationOptions, problem: string, fields: readonly string[]): string {
    // The names come from the client, so they are encoded before they reach a header or the log.
    const names = fields.slice(0, MAX_NAMES_SHOWN).map((name) => encodeURIComponent(name.slice(0, MAX_NAME_LENGTH).toWellFormed()));
    const warning = `${problem}: ${names.join(', ')}${fields.length > names.length ? ', ...' : ''}`;
    if (!this.#logged.has(id + problem)) this.#log.warn(`${id} ${warning} (logged once for each route)`);
    this.#logged.add(id + problem);
    return warning;
  }
}

/**
 * Returns the name of a field whose number is too large to be exact. The application may have parsed the body, so the original digits are
 * not available. The search is a loop, because the depth of the body has not been checked yet.
 */
function fieldWithUnsafeNumber(body: unknown): string | undefined {
  const pending: [name: string, value: unknown][] = [['body', body]];
  const visit = (name: string, value: unknown): void => {
    if (typeof value === 'object' || isUnsafe(value)) pending.push([name, value]);
  };
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const [name, value] = next;
    if (isUnsafe(value)) return name;
    if (Array.isArray(value)) for (const item of value) visit(name, item);
    else if (isJsonObject(value)) for (const key of Object.keys(value)) visit(key, value[key]);
  }
  return undefined;
}

function isUnsafe(value: unknown): boolean {
  return typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
}

function undeclaredInput({ query, anyQuery, body, anyBody }: OperationOptions, request: HttpRequest): FieldProblems {
  const problems: FieldProblems = new Map();
  const add = (name: string, advice: string | null): unknown =>
    problems.set(fieldPath('', name), advice ?? 'is not a parameter of this call');
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  for (const name of anyQuery ? [] : Object.keys(query ? undoRenaming(request, dtoFields(query)) : request.query)) {
    // Clients such as jQuery add a parameter like `_=1700000000` to bypass caches.
    if (isRead && name.startsWith('_')) continue;
    if (!declares(query, name)) add(name, declares(body, name) ? 'belongs in the request body' : null);
  }
  if (body === undefined && !anyBody && !isRead) {
    for (const name of Object.keys(request.body ?? {})) add(name, declares(query, name) ? 'belongs in the query string' : null);
  }
  return problems;
}

function declares(dto: DtoClass | undefined, name: string): boolean {
  return dto !== undefined && dtoFields(dto).has(name);
}

/** Detects a body that no parser has read. On Express 4, a parser for another content type leaves an empty object. */
function hasUnparsedBody(request: HttpRequest): boolean {
  const { headers, body } = request;
  const length = headers['transfer-encoding'] && headers['content-type'] ? Infinity : Number(headers['content-length'] ?? 0);
  if (length === 0 || nodeRequest(request).readableEnded) return false;
  return body === undefined || (length > '{}'.length && isJsonObject(body) && Object.keys(body).length === 0);
}

/** Detects a body that `undeclaredInput` cannot list: one that was sent with a GET, or that the application did not parse. */
function hasBodyWithoutFields({ method, headers, body }: HttpRequest): boolean {
  const isPresent = Number(headers['content-length'] ?? 0) > 0;
  return isPresent && (method === 'GET' || (body !== null && !isJsonObject(body)));
}

import { Injectable, type CallHandler, type ExecutionContext, type NestInterceptor } from '@nestjs/common';
import { lastValueFrom, of, type Observable } from 'rxjs';
import { AuditTrail, isJob } from './audit-trail.js';
import { callerOf } from './caller.js';
import { errorAnswer } from '../http/error-answer.js';
import type { HttpRequest } from '../http/http-message.js';
import { operationOf, type OperationOptions } from '../http/operation.js';
import { undoRenaming } from '../http/renamed-query.js';
import { isJsonObject } from '../validation/check.js';
import { dtoFields, type DtoClass } from '../validation/dto-check.js';

/** After any other error, the call has had no effect (R15). */
const MAY_HAVE_CHANGED = ['outcome_unknown', 'internal'];

/** Records a call in the audit trail before its response is sent. `mountController` adds it to every change that requires `operate`. */
@Injectable()
export class AuditInterceptor implements NestInterceptor {
  constructor(private readonly trail: AuditTrail) {}

  async intercept(context: ExecutionContext, next: CallHandler<unknown>): Promise<Observable<unknown>> {
    const request = context.switchToHttp().getRequest<HttpRequest>();
    const operation = operationOf(context.getHandler());
    const change = {
      who: callerOf(request).name,
      action: operation?.id ?? context.getHandler().name,
      call: `${request.method} ${request.url.split('?', 1)[0]}`,
      input: declaredInput(request, operation),
    };
    try {
      const response = await lastValueFrom(next.handle());
      // A schedule has a type and meta too, but no state.
      const job = isJob(response) && 'state' in response ? response : undefined;
      await this.trail.record({ ...change, job, count: countOf(response) });
      return of(response);
    } catch (error) {
      const { code } = errorAnswer(error).body;
      if (MAY_HAVE_CHANGED.includes(code)) await this.trail.record({ ...change, count: null, error: code });
      throw error;
    }
  }
}

/** Undeclared input is left out, because the application may have added anything to the request, including a token. */
function declaredInput(request: HttpRequest, operation: OperationOptions | undefined): Record<string, unknown> {
  const query = operation?.query && undoRenaming(request, dtoFields(operation.query));
  const declared = (dto: DtoClass | undefined, values: unknown): [string, unknown][] =>
    dto && isJsonObject(values) ? Object.entries(values).filter(([name]) => dtoFields(dto).has(name)) : [];
  return Object.fromEntries([...declared(operation?.query, query), ...declared(operation?.body, request.body)]);
}

/** A call that applies to several objects reports their `count` or their `ids`. */
function countOf(response: unknown): number {
  const { count, ids } = isJsonObject(response) ? response : {};
  if (typeof count === 'number') return count;
  return Array.isArray(ids) ? ids.length : 1;
}

import { Injectable, type CallHandler, type ExecutionContext, type NestInterceptor } from '@nestjs/common';
import { OrchdError } from '@orchd/storage/core';
import { catchError, map, type Observable } from 'rxjs';
import { maskMessage, maskMessages } from '../display/message-masking.js';
import type { HttpRequest } from '../http/http-message.js';
import { isExempt } from './redaction.js';

/**
 * Hides the credentials in messages and `meta` from a caller without `operate`. `mountController` adds it to every route that requires
 * `read`.
 */
@Injectable()
export class ReaderInterceptor implements NestInterceptor {
  intercept(context: ExecutionContext, next: CallHandler<unknown>): Observable<unknown> {
    if (isExempt(context.switchToHttp().getRequest<HttpRequest>(), 'message')) return next.handle();
    return next.handle().pipe(
      map((body) => maskMessages(body)),
      catchError((error: unknown) => {
        // The error for a missing result quotes the error of its job.
        throw error instanceof OrchdError && 'job' in error ? new OrchdError(error.code, maskMessage(error.message)) : error;
      }),
    );
  }
}

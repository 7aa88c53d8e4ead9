import { SetMetadata } from '@nestjs/common';
import type { DtoClass } from './validation/dto-check.js';

const OPERATION = 'orchd:operation';

/** Describes a route for `InputGuard` and for the OpenAPI document. The method's TSDoc and return type supply the rest. */
export interface OperationOptions {
  /** The `operationId`, which generated clients use as a method name. */
  readonly id: string;
  readonly query?: DtoClass;
  readonly body?: DtoClass;
  /** Describes each success status, and the error statuses that are specific to the route. */
  readonly responses: Readonly<Record<number, string>>;
  /** Reports undeclared input with a warning instead of a 400. Set it only on routes that version 0.2.0 accepted such input on. */
  readonly lenient?: true;
  /** Whether the route reads the `Idempotency-Key` header. */
  readonly idempotencyKey?: true;
  /** Describes the headers of a successful response. */
  readonly headers?: Readonly<Record<string, string>>;
}

export function Operation(options: OperationOptions): MethodDecorator {
  return SetMetadata(OPERATION, options);
}

export function operationOf(handler: object): OperationOptions | undefined {
  return Reflect.getMetadata(OPERATION, handler) as OperationOptions | undefined;
}

import { applyDecorators, HttpCode, SetMetadata } from '@nestjs/common';
import type { Scope } from '../access/caller.js';
import type { DtoClass } from '../validation/dto-check.js';

const OPERATION = 'orchd:operation';
const SCOPE = 'orchd:scope';

/** Describes a route for the guards and for the OpenAPI document. The method's TSDoc and return type supply the rest. */
export interface OperationOptions {
  /** The `operationId`, which generated clients use as a method name. */
  readonly id: string;
  /** The scope that a caller needs, which `AccessGuard` checks. `any` admits every known caller. Default: `operate`. */
  readonly scope?: Scope | 'any';
  readonly query?: DtoClass;
  /** The route ignores its query string, to which a scraper may add parameters of its own. */
  readonly anyQuery?: true;
  readonly body?: DtoClass;
  /** The body is an optional JSON value of any type. */
  readonly anyBody?: true;
  /** The body may also be an array of up to this many requests. */
  readonly maxBatch?: number;
  /** Describes each success status, and the error statuses that are specific to the route. */
  readonly responses: Readonly<Record<number, string>>;
  /** Whether the route reads the `Idempotency-Key` header. */
  readonly idempotencyKey?: true;
  /** The media type of a successful response that the route writes itself. */
  readonly contentType?: string;
  /** Describes the headers of a successful response. */
  readonly headers?: Readonly<Record<string, string>>;
}

export function Operation(options: OperationOptions): MethodDecorator {
  // Nest would respond to every POST with 201.
  return applyDecorators(SetMetadata(OPERATION, options), ...(201 in options.responses ? [] : [HttpCode(200)]));
}

export function operationOf(handler: object): OperationOptions | undefined {
  return Reflect.getMetadata(OPERATION, handler) as OperationOptions | undefined;
}

/** Declares the scope of a route that has no `@Operation()`, because it is not part of the OpenAPI document. */
export function RequiresScope(scope: Scope | 'any'): MethodDecorator {
  return SetMetadata(SCOPE, scope);
}

/** A route that declares no scope requires `operate`, so that an omission does not open it to everyone. */
export function requiredScope(handler: object): Scope | 'any' {
  return operationOf(handler)?.scope ?? (Reflect.getMetadata(SCOPE, handler) as Scope | 'any' | undefined) ?? 'operate';
}

/** A number that may have a fraction. The OpenAPI document describes every other number in a response as an integer. */
export type Float = number;

import { Injectable, SetMetadata, type InjectableOptions, type Type } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import { InvalidArgumentError } from '@orchd/storage/core';
import type { BatchContext, BatchResults } from '../handler/batch-handler.js';
import type { JobDefinition } from '../handler/define-job.js';
import type { CancelHandler, DefinedWorkflowContext, WorkflowContext } from '../handler/durable-context.js';
import {
  cleanUpsOf,
  JOB_CANCEL_METADATA,
  JOB_EVENT_METADATA,
  JOB_HANDLER_METADATA,
  JOB_METHOD_METADATA,
} from '../handler/handler-metadata.js';
import type { JobEventMetadata, JobHandlerMetadata } from '../handler/handler-metadata.js';
import type { BatchOptions, JobHandlerOptions } from '../handler/handler.js';
import type { JobEventFilter, JobEventName, StepFailure } from '../handler/job-events.js';
import type { Eventual, OrObservable } from '../handler/observable.js';
import type { JobOf, JobTypes, PayloadOf, ResultOf } from '../job/job-types.js';
import type { Job } from '../job/job.js';

/** Implement this in a handler class whose options are known only at startup, for example from Nest's `ConfigService`. */
export interface HandlerOptionsFactory<Returned extends OrObservable<JobHandlerOptions> = JobHandlerOptions> {
  /** Called once, before the workers start. Returned options override those of the decorator, unless they are undefined. */
  createHandlerOptions(): Returned | Promise<Returned>;
}

/**
 * Makes a class or a method the handler of a job type or a definition. Repeat the decorator to handle several types with the same code.
 *
 * A class needs a method `handle`, or `handleBatch` with the option `batch`. It also becomes injectable, so listing it in a module's
 * `providers` is enough. With the `module` option, the class only declares the handler and needs no method. A decorated method can belong to
 * any provider or controller, and subclasses inherit it.
 *
 * The class can compute options at startup by implementing {@link HandlerOptionsFactory}. The application fails to start if a type has two
 * handlers or an option is invalid.
 */
export function JobHandler<const T extends string>(
  type: T,
  options: JobHandlerOptions & { readonly batch: BatchOptions },
): T extends keyof JobTypes ? BatchDecorator<PayloadOf<T>, ResultOf<T>> : ClassDecorator & MethodDecorator;
export function JobHandler<Input, Returned, Payload, Result>(
  definition: JobDefinition<Input, Returned, Payload, Result>,
  options: JobHandlerOptions & { readonly batch: BatchOptions },
): BatchDecorator<Payload, Returned>;
export function JobHandler<Input, Returned, Payload, Result>(
  definition: JobDefinition<Input, Returned, Payload, Result>,
  options?: JobHandlerOptions,
): CheckedDecorator<'handle', (job: Job<Payload>, ctx: DefinedWorkflowContext) => Eventual<Returned>>;
// TypeScript reports only the last overload's error. That overload also accepts a definition, so that the error is about the wrong option.
export function JobHandler<const T extends string>(
  type: T | Pick<JobDefinition, 'type' | 'options'>,
  options?: JobHandlerOptions,
): HandlerDecorator<T>;
export function JobHandler(subject: string | Pick<JobDefinition, 'type' | 'options'>, options: JobHandlerOptions = {}): unknown {
  // A circular import leaves a definition undefined.
  if (typeof subject !== 'string' && typeof subject?.type !== 'string')
    throw new InvalidArgumentError('JobHandler', `needs a job type or a definition, but got ${typeof subject}`);
  const declared = typeof subject === 'string' ? { type: subject, options } : { type: subject.type, options, defined: subject.options };
  return (target: object, method?: string | symbol): void => {
    if (method === undefined) declareClass(target as Type, declared);
    else declareMethod(target, { ...declared, method });
  };
}

function declareClass(target: Type, declared: JobHandlerMetadata): void {
  // This preserves the scope that an `@Injectable` decorator below this one has set.
  Injectable(Reflect.getOwnMetadata('scope:options', target) as InjectableOptions | undefined)(target);
  // A subclass with its own decorator does not inherit the types of its base class.
  const others = (Reflect.getOwnMetadata(JOB_HANDLER_METADATA, target) ?? []) as JobHandlerMetadata[];
  if (others.some(({ type }) => type === declared.type))
    throw new InvalidArgumentError('JobHandler', `of '${declared.type}' is repeated. Put all its options and schedules in one decorator`);
  Reflect.defineMetadata(JOB_HANDLER_METADATA, [declared, ...others], target);
}

function declareMethod(prototype: object, declared: JobHandlerMetadata): void {
  if (typeof prototype === 'function') throw new InvalidArgumentError('JobHandler', `of '${declared.type}' cannot be on a static method`);
  if (declared.options.module) throw new InvalidArgumentError('module', `of '${declared.type}' needs @JobHandler on a class`);
  const others = (Reflect.getOwnMetadata(JOB_METHOD_METADATA, prototype.constructor) ?? []) as JobHandlerMetadata[];
  Reflect.defineMetadata(JOB_METHOD_METADATA, [...others, declared], prototype.constructor);
}

/** The decorator that {@link JobHandler} returns. For a type in {@link JobTypes}, it accepts only a method or a `handle` that matches. */
export type HandlerDecorator<T extends string> = T extends keyof JobTypes
  ? CheckedDecorator<'handle', (job: JobOf<T>, ctx: WorkflowContext) => Eventual<ResultOf<T>>>
  : ClassDecorator & MethodDecorator;

/** The decorator that {@link JobHandler} returns with the option `batch`. */
export type BatchDecorator<P, R> = CheckedDecorator<
  'handleBatch',
  (jobs: readonly Job<P>[], ctx: BatchContext) => Eventual<BatchResults<OrObservable<R>>>
>;

/** Accepts a method of the type `F`, or a class whose method `Name` has that type. */
export interface CheckedDecorator<Name extends string, F> {
  <M extends F>(target: object, method: string | symbol, descriptor: TypedPropertyDescriptor<M>): void;
  (target: abstract new (...args: never[]) => object & Partial<Record<Name, F>>): void;
}

/**
 * Makes a method the `onCancel` of the handlers in its class. It receives the job and a `CancelContext`.
 *
 * @param subject restricts it to one job type or definition. The application fails to start if the class has no such handler.
 */
export function OnJobCancel(subject?: string | Pick<JobDefinition, 'type'>) {
  return <M extends CancelHandler<never>>(
    { constructor }: object,
    method: string | symbol,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    const type = typeof subject === 'string' ? subject : subject?.type;
    Reflect.defineMetadata(JOB_CANCEL_METADATA, [{ type, method }, ...cleanUpsOf(constructor)], constructor);
  };
}

const reflector = new Reflector();

/**
 * Calls a method of a singleton provider or controller when a job that runs in this process emits the event. The method receives the job
 * and, after a failed attempt, the error. `stepFailed` also passes the step. See {@link JobEventName}.
 *
 * @param options restricts the listener to the jobs of a type or a queue
 */
export function OnJobEvent(event: JobEventName, options: JobEventFilter = {}) {
  return <M extends (job: Job<never, never>, error: Error, step: StepFailure) => unknown>(
    target: object,
    method: string,
    _descriptor: TypedPropertyDescriptor<M>,
  ): void => {
    // The metadata is stored on the class, because scanning classes is cheaper than scanning every method of an application.
    const others = reflector.get<JobEventMetadata[] | undefined>(JOB_EVENT_METADATA, target.constructor as () => void) ?? [];
    SetMetadata(JOB_EVENT_METADATA, [...others, { event, method, filter: options }])(target.constructor);
  };
}

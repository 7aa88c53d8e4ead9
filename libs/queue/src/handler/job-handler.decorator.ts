import { Injectable, applyDecorators, type InjectableOptions } from '@nestjs/common';
import type { JobOf, JobTypes, ResultOf } from '../job/job-types.js';
import type { DurableContext } from './durable-context.js';
import type { HandlerOptions, TransactionalContext } from './handler.js';
import { JOB_HANDLER_METADATA } from './metadata-keys.js';

/** The options of {@link JobHandler}. */
export interface JobHandlerOptions extends HandlerOptions {
  /**
   * The compiled file that exports `handle`, such as `new URL('./resize.thread.js', import.meta.url)`. That file runs in a thread or a
   * process, instead of the class.
   */
  readonly module?: URL;
}

/** Implement this in a handler class whose options are known only at startup, for example from Nest's `ConfigService`. */
export interface HandlerOptionsFactory {
  /** Called once, before the workers start. Returned options override those of the decorator, unless they are undefined. */
  createHandlerOptions(): JobHandlerOptions | Promise<JobHandlerOptions>;
}

export interface JobHandlerMetadata {
  readonly type: string;
  readonly options: JobHandlerOptions;
}

/**
 * Makes a class the handler of a job type. The class also becomes injectable, so listing it in a module's `providers` is enough.
 * Repeat the decorator to handle several types with one class.
 *
 * With the `module` option, the class only declares the handler and needs no `handle` method. It can compute options at startup by
 * implementing {@link HandlerOptionsFactory}. The application fails to start if a type has two handlers or an option is invalid.
 */
export function JobHandler<const T extends string>(type: T, options: JobHandlerOptions = {}): HandlerDecorator<T> {
  const declare: ClassDecorator = (target) => {
    // A subclass with its own decorator does not inherit the types of its base class.
    const others = (Reflect.getOwnMetadata(JOB_HANDLER_METADATA, target) ?? []) as JobHandlerMetadata[];
    Reflect.defineMetadata(JOB_HANDLER_METADATA, [{ type, options }, ...others.filter((other) => other.type !== type)], target);
  };
  return applyDecorators(injectable, declare) as HandlerDecorator<T>;
}

/** Preserves the scope that an `@Injectable` decorator below this one has set. */
const injectable: ClassDecorator = (target) =>
  Injectable(Reflect.getOwnMetadata('scope:options', target) as InjectableOptions | undefined)(target);

/** The decorator that {@link JobHandler} returns. For a type in {@link JobTypes}, it accepts only a class whose `handle` method matches. */
export type HandlerDecorator<T extends string> = T extends keyof JobTypes
  ? (
      target: abstract new (
        ...args: never[]
      ) => object & { handle?: (job: JobOf<T>, ctx: TransactionalContext & DurableContext) => ResultOf<T> | PromiseLike<ResultOf<T>> },
    ) => void
  : ClassDecorator;

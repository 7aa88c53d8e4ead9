import { Injectable, SetMetadata, applyDecorators, type InjectableOptions } from '@nestjs/common';
import type { JobOf, JobTypes, ResultOf } from '../job/job-types.js';
import type { HandlerOptions, JobContext } from './handler.js';

export const JOB_HANDLER_METADATA = 'orchd:job-handler';

export interface JobHandlerOptions extends HandlerOptions {
  /** The file that exports `handle`, as `new URL('./resize.thread.js', import.meta.url)`: it runs in a thread or a process, not the class. */
  readonly module?: URL;
}

/** A handler class may have options that are only known at start, as from Nest's ConfigService. */
export interface HandlerOptionsFactory {
  /** Called once, before the workers start. What it returns goes before the options of the decorator, unless it is undefined. */
  createHandlerOptions(): JobHandlerOptions | Promise<JobHandlerOptions>;
}

export interface JobHandlerMetadata {
  readonly type: string;
  readonly options: JobHandlerOptions;
}

/**
 * Makes a class the handler of the jobs of one type, and an injectable provider: listing it in a module's `providers` is enough.
 * With `module` among the options the class declares the handler and needs no `handle` of its own; with a method
 * `createHandlerOptions` (see {@link HandlerOptionsFactory}) it adds options at start. Two handlers of one type are an error at start.
 */
export function JobHandler<const T extends string>(type: T, options: JobHandlerOptions = {}): HandlerDecorator<T> {
  return applyDecorators(
    injectable,
    SetMetadata<string, JobHandlerMetadata>(JOB_HANDLER_METADATA, { type, options }),
  ) as HandlerDecorator<T>;
}

/** Keeps the scope that an `@Injectable` below it has set. */
const injectable: ClassDecorator = (target) =>
  Injectable(Reflect.getOwnMetadata('scope:options', target) as InjectableOptions | undefined)(target);

/** Of a type in `JobTypes` it takes only a class whose `handle` fits. */
export type HandlerDecorator<T extends string> = T extends keyof JobTypes
  ? (
      target: abstract new (
        ...args: never[]
      ) => object & { handle?: (job: JobOf<T>, ctx: JobContext) => ResultOf<T> | PromiseLike<ResultOf<T>> },
    ) => void
  : ClassDecorator;

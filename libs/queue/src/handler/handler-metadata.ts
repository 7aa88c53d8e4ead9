import { InvalidArgumentError } from '@orchd/storage/core';
import { inspect } from 'node:util';
import { defaultLog } from '../logging/log.js';
import { combinedOptions } from './define-job.js';
import { checkHandlerOptions } from './handler-options.js';
import type { HandlerOptions, JobHandlerOptions } from './handler.js';
import type { JobEventFilter, JobEventName } from './job-events.js';

// This file is separate from the decorators, so that reading their metadata does not load Nest.
export const JOB_HANDLER_METADATA = 'orchd:job-handler';
export const JOB_METHOD_METADATA = 'orchd:job-methods';
export const JOB_EVENT_METADATA = 'orchd:job-events';
export const JOB_CANCEL_METADATA = 'orchd:job-cancel';

/** A class with the `@JobHandler` decorator. */
export type HandlerClass = new (...args: never[]) => unknown;

/** A handler that runs in another process: its definition, its class, or its type and options. */
export type RemoteHandler =
  HandlerClass | { readonly type: string; readonly options: HandlerOptions } | (HandlerOptions & { readonly type: string });

export interface JobHandlerMetadata {
  readonly type: string;
  readonly options: JobHandlerOptions;
  /** The options of the definition, if the decorator was given one. */
  readonly defined?: HandlerOptions;
  /** Absent if the decorator is on the class. */
  readonly method?: string | symbol;
}

export interface JobEventMetadata {
  readonly event: JobEventName;
  readonly method: string;
  readonly filter: JobEventFilter;
}

/** Returns the arguments of the `@JobHandler` decorators of a class and its methods. Any other value has none. */
export function handlerMetadataOf(provider: unknown): readonly JobHandlerMetadata[] {
  return [...(metadataOf<JobHandlerMetadata[]>(JOB_HANDLER_METADATA, provider) ?? []), ...methodsOf(provider)];
}

/** A class inherits the decorated methods of its base class, except for the types and methods that it decorates itself. */
function methodsOf(provider: unknown): readonly JobHandlerMetadata[] {
  const own = metadataOf<JobHandlerMetadata[]>(JOB_METHOD_METADATA, provider);
  if (own === undefined) return [];
  const inherited = methodsOf(Object.getPrototypeOf(provider));
  return [...inherited.filter((base) => !own.some(({ type, method }) => type === base.type || method === base.method)), ...own];
}

/** Adds the options of the definition, if there is one, and those that the class has computed. */
export function optionsOf({ type, options, defined }: JobHandlerMetadata, computed: JobHandlerOptions = {}): JobHandlerOptions {
  const { module, ...added } = { ...options, ...computed };
  return { ...(defined ? combinedOptions({ type, options: defined }, added) : added), ...(module && { module }) };
}

/** Returns the methods with `@OnJobCancel`, those of a subclass first. A method without a type belongs to all handlers of its class. */
export function cleanUpsOf(provider: unknown): readonly { readonly type?: string; readonly method: string | symbol }[] {
  return metadataOf(JOB_CANCEL_METADATA, provider) ?? [];
}

export function listenersOf(provider: unknown): readonly JobEventMetadata[] {
  return metadataOf(JOB_EVENT_METADATA, provider) ?? [];
}

/** Returns the types and options of a remote handler. A class is not instantiated. */
export function declaredOptions(handler: RemoteHandler): [type: string, options: HandlerOptions][] {
  if (typeof handler === 'object' && typeof handler?.type === 'string') {
    const { type, ...members } = handler;
    const options = 'options' in members ? members.options : members;
    checkHandlerOptions(type, options);
    return [[type, options]];
  }
  const metadata = handlerMetadataOf(handler);
  if (metadata.length === 0 || typeof handler !== 'function')
    throw new InvalidArgumentError(
      'remoteHandlers',
      `${inspect(handler)} must be a definition, a class with @JobHandler, or an object with a type`,
    );
  if ('createHandlerOptions' in handler.prototype) {
    defaultLog('remoteHandlers').warn(
      `${handler.name}.createHandlerOptions is not called here: jobs get only the options of its decorator`,
    );
  }
  return metadata.map((declared) => {
    const { type } = declared;
    const { module: _module, ...options } = optionsOf(declared);
    checkHandlerOptions(type, options);
    return [type, options];
  });
}

function metadataOf<T>(key: string, provider: unknown): T | undefined {
  // A value provider or an object without a prototype has no class.
  if (typeof provider !== 'function') return undefined;
  // Nest installs `Reflect.getMetadata`. Without Nest, no class has been decorated.
  return (Reflect as { getMetadata?(key: string, target: object): T | undefined }).getMetadata?.(key, provider);
}

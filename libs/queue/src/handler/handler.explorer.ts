import { Injectable, Optional, Scope, type OnModuleInit, type Type } from '@nestjs/common';
import { ContextIdFactory, DiscoveryService, ModuleRef } from '@nestjs/core';
import { InvalidArgumentError } from '@orchd/storage';
import type { Job } from '../job/job.js';
import { handlerMetadataOf, listenersOf } from './handler-metadata.js';
import { HandlerRegistry } from './handler.registry.js';
import type { Handler, JobContext } from './handler.js';
import type { JobListener } from './job-events.js';
import type { HandlerOptionsFactory, JobHandlerMetadata, JobHandlerOptions } from './job-handler.decorator.js';

type Provider = ReturnType<DiscoveryService['getProviders']>[number];
type HandlerProvider = Handler & Partial<HandlerOptionsFactory>;

/** Finds the providers with `@JobHandler` and `@OnJobEvent`, in all modules, and registers them. */
@Injectable()
export class HandlerExplorer implements OnModuleInit {
  /** A factory may provide the same object again. */
  readonly #listening = new WeakSet<object>();

  constructor(
    private readonly discovery: DiscoveryService,
    private readonly registry: HandlerRegistry,
    // Missing only where `ModuleRef` is the class of another copy of Nest, which the factory of DiscoveryService reports.
    @Optional() private readonly moduleRef?: ModuleRef,
  ) {}

  async onModuleInit(): Promise<void> {
    for (const controller of this.discovery.getControllers()) this.#listen(controller, controller.metatype as Type | null);
    for (const provider of this.discovery.getProviders()) {
      // An alias (`useExisting`) shows the same object a second time under another token.
      if (provider.isAlias) continue;
      // The object's own class, so that those made by a factory are found too; or the class that it stands in for, as a test's
      // `overrideProvider(SendEmail).useValue({ handle })`.
      const own = ((provider.instance as object | null | undefined)?.constructor ?? provider.metatype) as Type | null;
      this.#listen(provider, own);
      const metadata = handlerMetadataOf(own);
      const stoodInFor = handlerMetadataOf(provider.token);
      if (metadata) await this.#register(provider, metadata, true);
      else if (stoodInFor) await this.#register(provider, stoodInFor, false);
    }
  }

  async #register(provider: Provider, { type, options: declared }: JobHandlerMetadata, isOwn: boolean): Promise<void> {
    const handler = provider.isDependencyTreeStatic() ? (provider.instance as HandlerProvider) : this.#perJob(provider);
    const { module, ...options } = { ...declared, ...withoutUndefined(await handler?.createHandlerOptions?.()) };
    this.registry.register(type, (isOwn ? module : undefined) ?? handler, options);
  }

  /** Something that it injects is request-scoped: each job is a request, with objects of its own, and `REQUEST` is the job. */
  #perJob({ token, instance }: Provider): HandlerProvider {
    const resolve = (request: object): Promise<HandlerProvider> => {
      const contextId = ContextIdFactory.create();
      this.moduleRef!.registerRequestByContextId(request, contextId);
      return this.moduleRef!.resolve<HandlerProvider>(token, contextId, { strict: false });
    };
    const handle = async (job: Job, ctx: JobContext): Promise<unknown> => (await resolve(job)).handle(job, ctx);
    // Of such a class Nest shows a prototype, whose constructor has not run; of a factory nothing.
    const hasOptions = (instance as Partial<HandlerOptionsFactory> | null)?.createHandlerOptions !== undefined;
    return hasOptions ? { handle, createHandlerOptions: async () => (await resolve({})).createHandlerOptions!() } : { handle };
  }

  #listen(provider: Provider, own: Type | null): void {
    const [first] = listenersOf(own);
    if (first === undefined) return;
    if (!provider.isDependencyTreeStatic() || provider.scope === Scope.TRANSIENT) {
      throw new InvalidArgumentError(
        'OnJobEvent',
        `${own!.name}.${first.method} must be of a singleton: it is called outside of any request`,
      );
    }
    const listener = provider.instance as Record<string, JobListener>;
    if (this.#listening.has(listener)) return;
    this.#listening.add(listener);
    for (const { event, method, type } of listenersOf(own))
      this.registry.events.on(event, (...told) => listener[method]!(...told), { type });
  }
}

/** A setting that is not there must not hide what the decorator says. */
function withoutUndefined(options: JobHandlerOptions = {}): JobHandlerOptions {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}

import { Injectable, Module, Optional, Scope, type OnModuleInit, type Type } from '@nestjs/common';
import { ContextIdFactory, DiscoveryService, ModuleRef, ModulesContainer } from '@nestjs/core';
import { InvalidArgumentError } from '@orchd/storage/core';
import type { BatchHandler } from '../handler/batch-handler.js';
import { cleanUpsOf, handlerMetadataOf, listenersOf, optionsOf, type JobHandlerMetadata } from '../handler/handler-metadata.js';
import type { Handler, JobHandlerOptions } from '../handler/handler.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { JobListener } from '../handler/job-events.js';
import { setDefaultLog } from '../logging/log.js';
import type { HandlerOptionsFactory } from './decorators.js';
import { ofThisNest } from './import-once.js';
import { InjectedMiddleware } from './injected-middleware.js';
import { nestLog } from './nest-log.js';

type Provider = ReturnType<DiscoveryService['getProviders']>[number];
type HandlerProvider = Record<string | symbol, (...args: unknown[]) => unknown> & Partial<HandlerOptionsFactory>;

/** Finds the classes with `@JobHandler` or `@OnJobEvent` in all modules and registers them. */
@Injectable()
class HandlerExplorer implements OnModuleInit {
  /** Prevents duplicate listeners when a factory provides the same object again. */
  readonly #listening = new WeakSet<object>();

  constructor(
    private readonly discovery: DiscoveryService,
    private readonly registry: HandlerRegistry,
    // This is missing only if two copies of Nest are loaded. The DiscoveryService factory reports that.
    @Optional() private readonly moduleRef?: ModuleRef,
  ) {}

  async onModuleInit(): Promise<void> {
    for (const controller of this.discovery.getControllers()) {
      this.#listen(controller, controller.metatype as Type | null);
      const methods = handlerMetadataOf(controller.metatype).filter(({ method }) => method !== undefined);
      await this.#register(controller, methods, true);
    }
    for (const provider of this.discovery.getProviders()) {
      // An alias (`useExisting`) is the same object under another token.
      if (provider.isAlias) continue;
      // Use the instance's own class, which also finds handlers made by factories. Otherwise use the class that the provider replaces, as
      // in a test's `overrideProvider(SendEmail).useValue({ handle })`.
      const own = ((provider.instance as object | null | undefined)?.constructor ?? provider.metatype) as Type | null;
      this.#listen(provider, own);
      const metadata = handlerMetadataOf(own);
      if (metadata.length > 0) await this.#register(provider, metadata, true);
      else await this.#register(provider, handlerMetadataOf(provider.token), false);
    }
  }

  async #register(provider: Provider, metadata: readonly JobHandlerMetadata[], isOwn: boolean): Promise<void> {
    const instance = provider.instance as HandlerProvider;
    const cleanUps = cleanUpsOf(instance?.constructor ?? provider.metatype);
    const stray = cleanUps.find(({ type }) => !metadata.some((declared) => declared.type === (type ?? declared.type)));
    if (stray) throw new InvalidArgumentError('OnJobCancel', `of ${String(stray.method)} needs a matching @JobHandler in the same class`);
    if (metadata.length === 0) return;
    const isShared = isSingleton(provider);
    // For a class that is not a singleton, Nest exposes an object whose constructor has not run. For a factory, it exposes nothing.
    const factory = isShared || !instance?.createHandlerOptions ? instance : await this.#resolve(provider, {});
    const computed = withoutUndefined(await factory?.createHandlerOptions?.());
    for (const declared of metadata) {
      const { type, method } = declared;
      const { module, ...options } = optionsOf(declared, computed);
      const cleanUp = cleanUps.find((each) => each.type === type) ?? cleanUps.find((each) => each.type === undefined);
      if (cleanUp)
        options.onCancel = async (job, ctx) => (isShared ? instance : await this.#resolve(provider, job))[cleanUp.method]!(job, ctx);
      if (isOwn && module) this.registry.register(type, module, options);
      else if (!isShared) this.registry.register(type, this.#perJob(provider, declared, options), options);
      else if (method === undefined) this.registry.register(type, provider.instance as Handler, options);
      // A test may replace a service with a mock that has only some of its methods.
      else if (isOwn || instance?.[method]) this.registry.register(type, methodHandler(instance, method), options);
    }
  }

  /** Wraps a handler with request-scoped dependencies. Each job gets its own instances, and `REQUEST` is the job. */
  #perJob(provider: Provider, { type, method = 'handle' }: JobHandlerMetadata, { batch }: JobHandlerOptions): Handler {
    if (batch) throw new InvalidArgumentError('batch', `of '${type}' needs a singleton provider, because a batch is not one request`);
    return { handle: async (job, ctx) => (await this.#resolve(provider, job))[method]!(job, ctx) };
  }

  #resolve({ token }: Provider, request: object): Promise<HandlerProvider> {
    const contextId = ContextIdFactory.create();
    this.moduleRef!.registerRequestByContextId(request, contextId);
    return this.moduleRef!.resolve<HandlerProvider>(token, contextId, { strict: false });
  }

  #listen(provider: Provider, own: Type | null): void {
    const [first] = listenersOf(own);
    if (first === undefined) return;
    if (!isSingleton(provider)) {
      const problem = `${own!.name}.${first.method} must belong to a singleton, because it is called outside of any request`;
      throw new InvalidArgumentError('OnJobEvent', problem);
    }
    const listener = provider.instance as Record<string, JobListener>;
    if (this.#listening.has(listener)) return;
    this.#listening.add(listener);
    for (const { event, method, filter } of listenersOf(own))
      this.registry.events.on(event, (...args) => listener[method]!(...args), filter);
  }
}

function isSingleton(provider: Provider): boolean {
  return provider.isDependencyTreeStatic() && provider.scope !== Scope.TRANSIENT;
}

/** Looks the method up for each call, so that overrides, other decorators and a test's spies take effect. */
function methodHandler(instance: HandlerProvider, method: string | symbol): Handler & BatchHandler {
  const call = (...args: unknown[]) => instance[method]!(...args);
  return { handle: call, handleBatch: call as BatchHandler['handleBatch'] };
}

/** An undefined value must not override the decorator's option. */
function withoutUndefined(options: JobHandlerOptions = {}): JobHandlerOptions {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}

setDefaultLog(nestLog);

/** Provides the application's single registry, which the queue and the worker pool share. */
@Module({
  providers: [
    HandlerRegistry,
    HandlerExplorer,
    InjectedMiddleware,
    // This replaces Nest's DiscoveryModule, whose error is unhelpful when two copies of Nest are loaded.
    {
      provide: DiscoveryService,
      inject: [{ token: ModulesContainer, optional: true }],
      useFactory: (modules?: ModulesContainer) => new DiscoveryService(ofThisNest(modules)),
    },
  ],
  exports: [HandlerRegistry, InjectedMiddleware],
})
export class HandlerModule {}

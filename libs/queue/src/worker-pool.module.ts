import { ConfigurableModuleBuilder, Inject, Module, Optional } from '@nestjs/common';
import type {
  BeforeApplicationShutdown,
  ConfigurableModuleAsyncOptions,
  DynamicModule,
  OnApplicationBootstrap,
  OnModuleDestroy,
  Type,
} from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { StorageAdapter } from '@orchd/storage/core';
import { HandlerRegistry } from './handler/handler.registry.js';
import { HandlerModule } from './nest/handler.module.js';
import { assertImportedOnce } from './nest/import-once.js';
import { InjectedMiddleware } from './nest/injected-middleware.js';
import { nestLog } from './nest/nest-log.js';
import { WorkerPool } from './worker-pool.js';
import type { WorkerPoolOptions } from './worker-pool/pool-options.js';

const builder = new ConfigurableModuleBuilder<WorkerPoolOptions>({ moduleName: 'OrchdWorkerPool' }).setClassMethodName('forRoot');
const { ConfigurableModuleClass, MODULE_OPTIONS_TOKEN } = builder.build();

/**
 * Notifies the worker pool of a shutdown before any of the application's hooks run. Nest destroys global modules last, so
 * `WorkerPoolModule` itself would find out only after the application has closed its database and jobs have failed because of it.
 */
function earlyShutdownModule(distance: number): Type {
  @Module({})
  class EarlyShutdownModule implements OnModuleDestroy {
    constructor(
      private readonly pool: WorkerPool,
      @Optional() modules?: ModulesContainer,
    ) {
      for (const module of modules?.values() ?? []) if (module.metatype === EarlyShutdownModule) module.distance = distance;
    }

    onModuleDestroy(): void {
      this.pool.stopClaiming();
    }
  }
  return EarlyShutdownModule;
}

/**
 * A global module that runs jobs in this process and provides the {@link WorkerPool}. Import it once, together with `StorageModule`.
 *
 * The workers start at bootstrap. On shutdown they stop claiming in `onModuleDestroy`, and running jobs get time to finish in
 * `beforeApplicationShutdown`. `StorageModule` then closes the storage in `onApplicationShutdown`.
 */
@Module({
  // Nest destroys modules by their distance from the root module: the nearest first since Nest 11, and the farthest first in Nest 10.
  imports: [HandlerModule, earlyShutdownModule(-1), earlyShutdownModule(Infinity)],
  providers: [
    {
      provide: WorkerPool,
      inject: [StorageAdapter, HandlerRegistry, MODULE_OPTIONS_TOKEN, InjectedMiddleware],
      useFactory: (storage: StorageAdapter, registry: HandlerRegistry, options: WorkerPoolOptions, injected: InjectedMiddleware) => {
        const middleware = injected.resolve('middleware', options.middleware);
        return new WorkerPool(storage, registry, { log: nestLog(WorkerPool.name), ...options, middleware });
      },
    },
  ],
  exports: [WorkerPool, HandlerModule],
})
export class WorkerPoolModule
  extends ConfigurableModuleClass
  implements OnApplicationBootstrap, OnModuleDestroy, BeforeApplicationShutdown
{
  constructor(
    private readonly pool: WorkerPool,
    private readonly storage: StorageAdapter,
    @Inject(MODULE_OPTIONS_TOKEN) private readonly options: WorkerPoolOptions,
    @Optional() modules?: ModulesContainer,
  ) {
    super();
    assertImportedOnce(modules, WorkerPoolModule);
  }

  /** Registers the module. An invalid or unknown option makes the application fail to start with `invalid_argument`. */
  static override forRoot(options: WorkerPoolOptions = {}): DynamicModule {
    return { ...super.forRoot(options), global: true };
  }

  /** Like {@link forRoot}, with options from a factory that can inject other providers. */
  static override forRootAsync(options: ConfigurableModuleAsyncOptions<WorkerPoolOptions>): DynamicModule {
    return { ...super.forRootAsync(options), global: true };
  }

  async onApplicationBootstrap(): Promise<void> {
    if (this.options.autoStart === false) return;
    await this.storage.open();
    this.pool.start();
  }

  onModuleDestroy(): void {
    this.pool.drain();
  }

  async beforeApplicationShutdown(): Promise<void> {
    await this.pool.finish();
  }
}

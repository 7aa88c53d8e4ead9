import { ConfigurableModuleBuilder, Module, Optional, type ConfigurableModuleAsyncOptions, type DynamicModule } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { StorageAdapter, StorageModule } from '@orchd/storage';
import { HandlerRegistry } from './handler/handler.registry.js';
import { publisherWithoutPool } from './maintenance/shared-retention.js';
import { HandlerModule } from './nest/handler.module.js';
import { assertImportedOnce } from './nest/import-once.js';
import { InjectedMiddleware } from './nest/injected-middleware.js';
import { EDGE_MODULES, Lifecycle } from './nest/lifecycle.js';
import type { QueueOptions } from './queue-options.js';
import { QueueService } from './queue.service.js';
import { WorkerPool } from './worker-pool.js';
import { checkQueueName, splitDeclaration, type QueueDeclaration } from './worker-pool/served-queues.js';

const QUEUES = 'orchd:feature-queues';

const builder = new ConfigurableModuleBuilder<QueueOptions>({ moduleName: 'OrchdQueue' }).setClassMethodName('forRoot');
const { ConfigurableModuleClass, MODULE_OPTIONS_TOKEN } = builder.build();

/** A queue that a feature module owns. See `QueueModule.forFeature`. */
export interface QueueFeature extends QueueDeclaration {
  /** The name of the queue, which handlers and requests specify as `queue`. */
  readonly name: string;
}

/** Declares the queues of one feature module, and adds them to the worker pool if the application has one. */
@Module({ imports: [HandlerModule] })
class QueueFeatureModule {
  static register(features: readonly QueueFeature[]): DynamicModule {
    const queues = features.map((feature) => {
      checkQueueName('name', (feature as QueueFeature | null)?.name);
      const { name, ...declaration } = feature;
      const { served, rules } = splitDeclaration(name, declaration);
      // The default of `workers` must not contradict another module's value.
      return { name, served: { ...served, workers: declaration.workers }, rules };
    });
    const declare = (declared: typeof queues, registry: HandlerRegistry, pool?: WorkerPool): void => {
      for (const { name, served, rules } of declared) {
        registry.queues.declare(name, rules, 'feature');
        if (pool instanceof WorkerPool) pool.declareQueue(name, served);
      }
    };
    return {
      module: QueueFeatureModule,
      providers: [
        // Nest may identify a dynamic module by its metadata, so the queues must be part of it.
        { provide: QUEUES, useValue: queues },
        { provide: 'orchd:declare-queues', inject: [QUEUES, HandlerRegistry, { token: WorkerPool, optional: true }], useFactory: declare },
      ],
    };
  }
}

/** Publishes the retention of queues in an application without a worker pool, which would otherwise do that. */
function retentionHooks(storage: StorageAdapter, { queues }: HandlerRegistry, { log }: QueueOptions, pool?: WorkerPool): object {
  if (pool) return {};
  const publisher = publisherWithoutPool(storage, queues, log);
  return { onApplicationBootstrap: () => publisher.startIfNeeded(), onModuleDestroy: () => void publisher.stop() };
}

/**
 * A global module that provides {@link QueueService} and {@link HandlerRegistry}. Import it once, together with `StorageModule`. If the
 * application also imports `WorkerPoolModule`, the queue accepts only jobs that this process or a remote handler can run.
 */
@Module({
  imports: [HandlerModule, ...EDGE_MODULES],
  providers: [
    {
      provide: QueueService,
      inject: [StorageAdapter, HandlerRegistry, MODULE_OPTIONS_TOKEN, InjectedMiddleware, Lifecycle, { token: WorkerPool, optional: true }],
      useFactory: (
        storage: StorageAdapter,
        registry: HandlerRegistry,
        options: QueueOptions,
        injected: InjectedMiddleware,
        lifecycle: Lifecycle,
        pool?: WorkerPool,
      ) => {
        const enqueueMiddleware = injected.resolve('enqueueMiddleware', options.enqueueMiddleware);
        // A test may have replaced the pool with a mock.
        const queue = new QueueService(storage, registry, { ...options, enqueueMiddleware }, pool instanceof WorkerPool ? pool : null);
        lifecycle.deferCalls(queue.schedules, { preview: true });
        lifecycle.deferCalls(queue.fleet, {});
        return lifecycle.deferCalls(queue, { processStats: true, onModuleDestroy: true });
      },
    },
    {
      provide: 'orchd:publish-retention',
      inject: [StorageAdapter, HandlerRegistry, MODULE_OPTIONS_TOKEN, { token: WorkerPool, optional: true }],
      useFactory: retentionHooks,
    },
  ],
  exports: [QueueService, HandlerModule],
})
export class QueueModule extends ConfigurableModuleClass {
  constructor(@Optional() modules?: ModulesContainer) {
    super();
    assertImportedOnce(modules, StorageModule, QueueModule);
  }

  /** Registers the module. An invalid or unknown option makes the application fail to start with `invalid_argument`. */
  static override forRoot(options: QueueOptions = {}): DynamicModule {
    return { ...super.forRoot(options), global: true };
  }

  /** Like {@link forRoot}, with options from a factory that can inject other providers. */
  static override forRootAsync(options: ConfigurableModuleAsyncOptions<QueueOptions>): DynamicModule {
    return { ...super.forRootAsync(options), global: true };
  }

  /**
   * Declares the queues of a feature module, which the worker pool then serves in addition to its own. In a process without
   * `WorkerPoolModule`, only their defaults and retention apply. Settings that `WorkerPoolModule` has for the same queue take precedence.
   * Several modules can declare one queue. The application fails to start with `invalid_argument` if an option is invalid, or if two modules
   * give it different values.
   */
  static forFeature(...queues: readonly QueueFeature[]): DynamicModule {
    return QueueFeatureModule.register(queues);
  }
}

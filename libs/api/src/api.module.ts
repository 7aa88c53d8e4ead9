import { ConfigurableModuleBuilder, Logger, Module, type DynamicModule, type ModuleMetadata, type Type } from '@nestjs/common';
import { RouterModule } from '@nestjs/core';
import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { RemoteWorkers } from '@orchd/queue/internal';
import { InvalidArgumentError, StorageAdapter } from '@orchd/storage/core';
import { checkOptionNames } from '@orchd/storage/internal';
import { AccessController, AuditController } from './access/access.controller.js';
import { AuditTrail } from './access/audit-trail.js';
import { assertRedactPaths, Redaction } from './access/redaction.js';
import { API_GUARDS, API_OPTIONS, assertAccessControl, ignoredOptions, OPTION_NAMES, ROUTE_OPTIONS } from './api-options.js';
import type { OrchdApiAsyncOptions, OrchdApiFactoryOptions, OrchdApiOptions } from './api-options.js';
import { FiguresController } from './fleet/figures.controller.js';
import { FleetController } from './fleet/fleet.controller.js';
import { mountController } from './http/api-controller.js';
import { OpenApiController } from './http/openapi.js';
import { BulkController } from './jobs/bulk.controller.js';
import { JobActionsController } from './jobs/job-actions.controller.js';
import { JobEventsController } from './jobs/job-events.controller.js';
import { JobsController } from './jobs/jobs.controller.js';
import { SignalsController } from './jobs/signals.controller.js';
import { WaitReasons } from './jobs/wait-reasons.js';
import { DashboardRedirect } from './monitoring/dashboard-redirect.js';
import { DashboardController } from './monitoring/dashboard.controller.js';
import { DeadJobs } from './monitoring/dead-jobs.js';
import { DeliveryMetrics } from './monitoring/delivery-metrics.js';
import { MetricsController } from './monitoring/metrics.controller.js';
import { RetryingJobs } from './monitoring/retrying-jobs.js';
import { StatsController } from './monitoring/stats.controller.js';
import { GroupsController } from './queues/groups.controller.js';
import { QueuesController } from './queues/queues.controller.js';
import { SlotWaits } from './queues/slot-waits.js';
import { SchedulesController } from './schedules/schedules.controller.js';
import { StorageStream } from './stream/storage-stream.js';
import { WorkController } from './work/work.controller.js';

export const MONITORING_CONTROLLERS: readonly Type[] = [StatsController, MetricsController, OpenApiController];

export const JOB_CONTROLLERS: readonly Type[] = [
  JobsController,
  JobActionsController,
  JobEventsController,
  SignalsController,
  BulkController,
  QueuesController,
  GroupsController,
  SchedulesController,
  FiguresController,
  FleetController,
  WorkController,
  AccessController,
  AuditController,
  DashboardController,
];

const { ConfigurableModuleClass, MODULE_OPTIONS_TOKEN } = new ConfigurableModuleBuilder<OrchdApiFactoryOptions>().build();

/** Adds orchd's HTTP API, dashboard and metrics to a Nest application on Fastify or Express. It needs `StorageModule` and `QueueModule`. */
@Module({})
export class OrchdApiModule {
  /**
   * Configures the module. It logs a warning for each option that has no effect.
   *
   * @throws `InvalidArgumentError` if no option controls access, if an option is unknown, or if a token or a `redact` path is invalid.
   */
  static forRoot(options: OrchdApiOptions): DynamicModule {
    const imports = 'guards' in options ? options.imports : [];
    return mount(options, { imports, providers: [{ provide: API_OPTIONS, useValue: checked(options) }] });
  }

  /** Like {@link forRoot}, with options such as tokens from a factory. An invalid option makes the application fail to start. */
  static forRootAsync(options: OrchdApiAsyncOptions): DynamicModule {
    const { imports, inject, useFactory, useClass, useExisting, provideInjectionTokensFrom, ...routes } = options;
    const factory = { inject, useFactory, useClass, useExisting, provideInjectionTokensFrom };
    const { providers = [] } = ConfigurableModuleClass.registerAsync(factory);
    const combine = (created: OrchdApiFactoryOptions = {}): OrchdApiOptions => {
      const misplaced = ROUTE_OPTIONS.find((name) => name in created);
      if (misplaced) throw new InvalidArgumentError(misplaced, 'must be passed to forRootAsync itself, and cannot come from its factory');
      return checked({ ...routes, ...created } as OrchdApiOptions);
    };
    const combined = { provide: API_OPTIONS, inject: [MODULE_OPTIONS_TOKEN], useFactory: combine };
    return mount(routes as OrchdApiOptions, { imports, providers: [...providers, combined] });
  }
}

function createRemoteWorkers(
  storage: StorageAdapter,
  handlers: HandlerRegistry,
  queue: unknown,
  options: OrchdApiOptions,
  pool: unknown,
): RemoteWorkers {
  // A test may have replaced the queue or the pool with a mock, which lacks their internal parts.
  const realQueue = queue instanceof QueueService ? queue : new QueueService(storage, handlers);
  return new RemoteWorkers(storage, handlers, realQueue, pool instanceof WorkerPool ? pool : null, options.remoteWorkers);
}

function checked(options: OrchdApiOptions): OrchdApiOptions {
  checkOptionNames('OrchdApiModule', options, OPTION_NAMES);
  assertAccessControl(options);
  assertRedactPaths(options.redact ?? []);
  for (const warning of ignoredOptions(options)) new Logger(OrchdApiModule.name).warn(warning);
  return options;
}

/** Reads only the options that define the routes. The others come from `API_OPTIONS`, which must be among the providers. */
function mount(options: OrchdApiOptions, { imports = [], providers = [] }: ModuleMetadata): DynamicModule {
  const { path = '', takesJobs = true } = options;
  const guards = 'guards' in options ? [...options.guards] : [];
  const controllers = [...MONITORING_CONTROLLERS, ...(takesJobs ? JOB_CONTROLLERS : [])];
  return {
    module: OrchdApiModule,
    imports: [...imports, ...(path === '' ? [] : [RouterModule.register([{ path, module: OrchdApiModule }])])],
    providers: [
      ...providers,
      ...guards,
      DashboardRedirect,
      DeliveryMetrics,
      DeadJobs,
      WaitReasons,
      RetryingJobs,
      SlotWaits,
      Redaction,
      AuditTrail,
      StorageStream,
      {
        provide: RemoteWorkers,
        inject: [StorageAdapter, HandlerRegistry, QueueService, API_OPTIONS, { token: WorkerPool, optional: true }],
        useFactory: createRemoteWorkers,
      },
      { provide: API_GUARDS, inject: guards, useFactory: (...instances: unknown[]) => instances },
    ],
    controllers: controllers.map((controller) => mountController(controller, options)),
  };
}

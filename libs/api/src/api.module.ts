import { Logger, Module, type DynamicModule, type Type } from '@nestjs/common';
import { RouterModule } from '@nestjs/core';
import { HandlerRegistry, QueueService, RemoteWorkers, WorkerPool } from '@orchd/queue';
import { StorageAdapter } from '@orchd/storage/core';
import { AccessController, AuditController } from './access/access.controller.js';
import { AuditTrail } from './access/audit-trail.js';
import { assertRedactPaths, Redaction } from './access/redaction.js';
import { API_GUARDS, API_OPTIONS, assertAccessControl, ignoredOptions, type OrchdApiOptions } from './api-options.js';
import { FiguresController } from './fleet/figures.controller.js';
import { FleetController } from './fleet/fleet.controller.js';
import { mountController } from './http/api-controller.js';
import { OpenApiController } from './http/openapi.js';
import { BulkController } from './jobs/bulk.controller.js';
import { JobActionsController } from './jobs/job-actions.controller.js';
import { JobEventsController } from './jobs/job-events.controller.js';
import { JobsController } from './jobs/jobs.controller.js';
import { SignalsController } from './jobs/signals.controller.js';
import { DashboardController } from './monitoring/dashboard.controller.js';
import { DeadJobs } from './monitoring/dead-jobs.js';
import { DeliveryMetrics } from './monitoring/delivery-metrics.js';
import { MetricsController } from './monitoring/metrics.controller.js';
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

/** Adds orchd's HTTP API, dashboard and metrics to a Nest application on Fastify or Express. It needs `StorageModule` and `QueueModule`. */
@Module({})
export class OrchdApiModule {
  /**
   * Configures the module. It logs a warning for each option that has no effect.
   *
   * @throws `InvalidArgumentError` if no option controls access, or if a token or a `redact` path is invalid.
   */
  static forRoot(options: OrchdApiOptions): DynamicModule {
    assertAccessControl(options);
    assertRedactPaths(options.redact ?? []);
    for (const warning of ignoredOptions(options)) new Logger(OrchdApiModule.name).warn(warning);
    const { path = '', takesJobs = true } = options;
    const guards = 'guards' in options ? [...options.guards] : [];
    const controllers = [...MONITORING_CONTROLLERS, ...(takesJobs ? JOB_CONTROLLERS : [])];
    return {
      module: OrchdApiModule,
      imports: [
        ...('guards' in options ? (options.imports ?? []) : []),
        ...(path === '' ? [] : [RouterModule.register([{ path, module: OrchdApiModule }])]),
      ],
      providers: [
        ...guards,
        DeliveryMetrics,
        DeadJobs,
        SlotWaits,
        Redaction,
        AuditTrail,
        StorageStream,
        {
          provide: RemoteWorkers,
          inject: [StorageAdapter, HandlerRegistry, QueueService, { token: WorkerPool, optional: true }],
          useFactory: (storage: StorageAdapter, handlers: HandlerRegistry, queue: QueueService, pool?: WorkerPool) =>
            new RemoteWorkers(storage, handlers, queue, pool ?? null, options.remoteWorkers),
        },
        { provide: API_OPTIONS, useValue: options },
        { provide: API_GUARDS, inject: guards, useFactory: (...instances: unknown[]) => instances },
      ],
      controllers: controllers.map((controller) => mountController(controller, options)),
    };
  }
}

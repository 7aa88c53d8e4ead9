import { Module, type DynamicModule } from '@nestjs/common';
import { RouterModule } from '@nestjs/core';
import { InvalidArgumentError } from '@orchd/storage';
import { API_GUARDS, API_OPTIONS, type OrchdApiOptions } from './api-options.js';
import { JOB_CONTROLLERS, MONITORING_CONTROLLERS } from './controllers.js';
import { DeadJobs } from './dead-jobs.js';
import { DeliveryMetrics } from './delivery-metrics.js';

/**
 * The HTTP API of orchd, its dashboard and its metrics, for any Nest application with `StorageModule` and `QueueModule`, on Fastify and on
 * Express. The service mounts the same module.
 */
@Module({})
export class OrchdApiModule {
  static forRoot(options: OrchdApiOptions): DynamicModule {
    const { path = '', takesJobs = true } = options;
    const guards = 'guards' in options ? [...options.guards] : [];
    if ('token' in options ? !options.token : !('guards' in options || 'isAccessChecked' in options))
      throw new InvalidArgumentError('token', 'must be set, unless `guards` control the access');
    if ('token' in options && !/^[!-~]{16,}$/.test(options.token))
      throw new InvalidArgumentError('token', 'must have 16 or more characters, all of them ASCII and none a blank or a line end');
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
        { provide: API_OPTIONS, useValue: options },
        { provide: API_GUARDS, inject: guards, useFactory: (...made: unknown[]) => made },
      ],
      controllers: [...MONITORING_CONTROLLERS, ...(takesJobs ? JOB_CONTROLLERS : [])],
    };
  }
}

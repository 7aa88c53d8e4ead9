import { Module, Optional, type OnModuleDestroy } from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { WorkerPool } from './worker-pool/worker-pool.js';

/**
 * Notifies the worker pool of a shutdown before any of the application's hooks run. Nest destroys global modules last, so
 * `WorkerPoolModule` itself would find out only after the application has closed its database and jobs have failed because of it.
 */
@Module({})
export class EarlyShutdownModule implements OnModuleDestroy {
  constructor(
    private readonly pool: WorkerPool,
    @Optional() modules?: ModulesContainer,
  ) {
    // Nest destroys modules in the order of their distance from the root module.
    for (const module of modules?.values() ?? []) if (module.metatype === EarlyShutdownModule) module.distance = -1;
  }

  onModuleDestroy(): void {
    this.pool.stopClaiming();
  }
}

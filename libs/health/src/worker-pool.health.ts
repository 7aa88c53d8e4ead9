import { Injectable, Optional } from '@nestjs/common';
import { HealthIndicatorService, type HealthIndicatorResult } from '@nestjs/terminus';
import { QueueService, WorkerPool } from '@orchd/queue';

/** Reports up while this process accepts jobs and, if it has workers, at least one of them is healthy. */
@Injectable()
export class WorkerPoolHealthIndicator {
  constructor(
    private readonly indicators: HealthIndicatorService,
    @Optional() private readonly queue?: QueueService,
    @Optional() private readonly pool?: WorkerPool,
  ) {}

  /** Returns the result under `key`, which defaults to `workers`. It does not throw. */
  check<const Key extends string = 'workers'>(key: Key = 'workers' as Key): HealthIndicatorResult<Key> {
    const indicator = this.indicators.check<Key>(key);
    const { isReady, ...details } = WorkerPool.readinessOf(this.pool, this.queue);
    return isReady ? indicator.up(details) : indicator.down(details);
  }
}

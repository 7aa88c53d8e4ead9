import { Get, Logger, Query, type OnModuleDestroy, type OnModuleInit } from '@nestjs/common';
import { LIMITS, StorageAdapter } from '@orchd/storage';
import type { ActivityDto } from './activity.js';
import { ApiController } from './api-controller.js';
import { DeadJobs, type ErrorsDto } from './dead-jobs.js';
import { DeliveryMetrics } from './delivery-metrics.js';
import { invalidField } from './http-problem.js';
import { readPage, refuseFields } from './query.js';
import { listQueues } from './queue-list.js';

const SAMPLE_MS = 30_000;

/** What is wrong and what goes on, for operators. */
@ApiController('')
export class FiguresController implements OnModuleInit, OnModuleDestroy {
  readonly #log = new Logger('figures');
  #timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly metrics: DeliveryMetrics,
    private readonly dead: DeadJobs,
  ) {}

  onModuleInit(): void {
    this.#timer = setInterval(() => void this.#lookAtWaiting(), SAMPLE_MS).unref();
  }

  onModuleDestroy(): void {
    clearInterval(this.#timer);
  }

  /** The errors of the jobs that died last. */
  @Get('errors')
  async errors(@Query() query: Record<string, unknown>): Promise<ErrorsDto> {
    const { limit = LIMITS.list } = readPage(query, []);
    const answer = await this.dead.errors();
    return { ...answer, errors: answer.errors.slice(0, limit) };
  }

  /** The last hour of this process, minute by minute. */
  @Get('activity')
  async activity(@Query() { queue, ...query }: Record<string, unknown>): Promise<ActivityDto> {
    refuseFields(query);
    if (queue !== undefined && typeof queue !== 'string') throw invalidField('queue', 'must stand once');
    await this.#lookAtWaiting();
    return this.metrics.activity.lastHour(queue);
  }

  /** Jobs that no worker takes are in no worker's report. */
  async #lookAtWaiting(): Promise<void> {
    try {
      for (const { queue, paused, oldest_at: at } of await listQueues(this.storage)) {
        if (!paused && at !== null) this.metrics.activity.waited(queue, Date.now() - at);
      }
    } catch (error) {
      this.#log.debug(`cannot tell how long jobs wait: ${String(error)}`);
    }
  }
}

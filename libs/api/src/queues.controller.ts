import { Body, Get, HttpCode, Inject, Logger, Optional, Param, Post, Query } from '@nestjs/common';
import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { StorageAdapter } from '@orchd/storage';
import { ApiController } from './api-controller.js';
import { CostlyAnswer } from './costly-answer.js';
import { invalidField } from './http-problem.js';
import { refuseFields } from './query.js';
import { listQueues, withAllStates, type QueueDto } from './queue-list.js';

/** A pause does not wait longer for a job of its queue to be found; in doubt the queue is known. */
const PATIENCE_MS = 1000;

@ApiController('queues')
export class QueuesController {
  readonly #log = new Logger('queues');
  readonly #states = new CostlyAnswer(() => this.storage.queueStates());

  constructor(
    private readonly queue: QueueService,
    private readonly storage: StorageAdapter,
    private readonly handlers: HandlerRegistry,
    @Optional() @Inject(WorkerPool) private readonly pool: WorkerPool | null,
  ) {}

  @Get()
  async list(@Query() { states, ...query }: Record<string, unknown>): Promise<{ queues: readonly QueueDto[] }> {
    refuseFields(query);
    if (states === undefined) return { queues: await listQueues(this.storage) };
    if (states !== 'all') throw invalidField('states', "must be 'all'");
    // In an incident the number of dead jobs is the one that must not lag.
    const allStates = this.storage.counts().then(({ dead }) => this.#states.get(dead));
    return withAllStates(...(await Promise.all([listQueues(this.storage), allStates])));
  }

  @Post(':queue/pause')
  @HttpCode(200)
  async pause(@Param('queue') queue: string, @Query() query: object, @Body() body: object): Promise<object> {
    refuseFields({ ...query, ...body });
    await this.queue.pause(queue);
    const known = await this.#isKnown(queue);
    this.#log.log(`the queue '${queue}' is paused${known ? '' : ', and nothing here knows it: it has no jobs, workers or schedule'}`);
    return { queue, paused: true, known };
  }

  @Post(':queue/resume')
  @HttpCode(200)
  async resume(@Param('queue') queue: string, @Query() query: object, @Body() body: object): Promise<object> {
    refuseFields({ ...query, ...body });
    await this.queue.resume(queue);
    this.#log.log(`the queue '${queue}' is resumed`);
    return { queue, paused: false };
  }

  /** Whether anything but a pause has to do with this name, which may be a slip. */
  async #isKnown(queue: string): Promise<boolean> {
    if (queue === 'default' || this.pool?.serves(queue)) return true;
    if ([...this.handlers.all()].some(({ options }) => options.queue === queue)) return true;
    if ((await this.queue.schedules.list()).some((schedule) => schedule.queue === queue)) return true;
    const { jobs, nextCursor } = await this.queue.list({ queue, limit: 1, brief: true, patienceMs: PATIENCE_MS });
    return jobs.length > 0 || nextCursor !== null;
  }
}

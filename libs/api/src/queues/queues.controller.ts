import { Get, Inject, Logger, Optional, Post, Req } from '@nestjs/common';
import { HandlerRegistry, QueueService, WorkerPool } from '@orchd/queue';
import { StorageAdapter, type JobState } from '@orchd/storage/core';
import { ApiController } from '../http/api-controller.js';
import { orElse } from '../http/or-else.js';
import { CostlyAnswer } from '../monitoring/costly-answer.js';
import { Snapshot } from '../monitoring/snapshot.js';
import { maxStaleMs, NoStore } from '../monitoring/stale-counts.js';
import type { QueueCountsDto } from '../jobs/job.dto.js';
import {
  CountsQueryDto,
  ListQueuesQueryDto,
  PauseQueueQueryDto,
  type PausableQueueDto,
  type PausedQueueDto,
  type QueueDto,
  type QueueListDto,
} from './queue.dto.js';
import type { HttpRequest } from '../http/http-message.js';
import { Operation } from '../http/operation.js';
import { listQueues, withAllStates, withRateLimits } from './queue-list.js';
import { SlotWaits } from './slot-waits.js';
import { readQuery } from '../validation/dto-check.js';

/** How long a pause searches for a job in its queue. If the search is inconclusive, the queue counts as known. */
const PATIENCE_MS = 1000;
const LOOKUP_MS = 3000;

@ApiController('queues', { tag: 'Queues' })
export class QueuesController {
  readonly #log = new Logger('queues');
  readonly #states = new CostlyAnswer(() => this.storage.queueStates());

  constructor(
    private readonly queue: QueueService,
    private readonly storage: StorageAdapter,
    private readonly slotWaits: SlotWaits,
    private readonly handlers: HandlerRegistry,
    @Optional() @Inject(WorkerPool) private readonly pool: WorkerPool | null,
  ) {}

  /** List queues. By default, only queues that are paused or have jobs that are ready, active or waiting for a slot are listed. */
  @Get()
  @Operation({ id: 'listQueues', scope: 'read', query: ListQueuesQueryDto, responses: { 200: 'The queues.' } })
  @NoStore()
  async list(@Req() http: HttpRequest): Promise<QueueListDto> {
    await this.queue.queueParts.backlogRefresh.run();
    const withLimits = (queues: QueueDto[]) => withRateLimits(queues, this.queue.fleet, this.storage);
    const hasStates = readQuery(ListQueuesQueryDto, http).states !== undefined;
    const snapshot = new Snapshot(this.storage, hasStates ? maxStaleMs(http) : 0);
    if (!hasStates) return { queues: await listQueues(snapshot).then(withLimits) };
    const recent = await snapshot.cached;
    // The dead count is the cache key, because it must not lag during an incident.
    const allStates = recent?.states ?? this.storage.counts().then(({ dead }) => this.#states.get(dead));
    const all = withAllStates(...(await Promise.all([this.slotWaits.queues(snapshot).then(withLimits), allStates])));
    return recent ? { ...all, partial: recent.states.partial, counts_age_ms: recent.ageMs || undefined } : all;
  }

  /** Count the jobs of one queue by state. */
  @Get(':queue/counts')
  @Operation({ id: 'countJobs', scope: 'read', query: CountsQueryDto, responses: { 200: 'The counts. They are 0 for an unknown queue.' } })
  counts(@Req() http: HttpRequest<'queue'>): Promise<QueueCountsDto> {
    return this.queue.counts(http.params.queue, readQuery(CountsQueryDto, http).states?.split(',') as JobState[] | undefined);
  }

  /** Pause a queue. It delivers no jobs until it is resumed or `for_ms` has passed, but running jobs continue. */
  @Post(':queue/pause')
  @Operation({
    id: 'pauseQueue',
    scope: 'operate',
    query: PauseQueueQueryDto,
    responses: { 200: 'The queue is paused, and stays paused across restarts.' },
  })
  async pause(@Req() http: HttpRequest<'queue'>): Promise<PausedQueueDto> {
    const { queue } = http.params;
    const { for_ms: forMs } = readQuery(PauseQueueQueryDto, http);
    await this.queue.pause(queue, { forMs });
    // The pause has already taken effect, so a lookup that fails or waits behind slow counts must not hold up the response.
    const known = await orElse(this.#isKnown(queue), true, LOOKUP_MS);
    this.#log.log(
      `the queue '${queue}' is paused${forMs === undefined ? '' : ` for ${forMs} ms`}${known ? '' : ', but it has no jobs, workers or schedule'}`,
    );
    // An earlier pause may last longer than this one.
    const queues = forMs === undefined ? [] : await orElse(new Snapshot(this.storage).queues(), [], LOOKUP_MS);
    return { queue, paused: true, known, paused_until: queues.find((counts) => counts.queue === queue)?.pausedUntil };
  }

  /** Resume a paused queue. */
  @Post(':queue/resume')
  @Operation({ id: 'resumeQueue', scope: 'operate', responses: { 200: 'The queue is not paused.' } })
  async resume(@Req() { params: { queue } }: HttpRequest<'queue'>): Promise<PausableQueueDto> {
    await this.queue.resume(queue);
    this.#log.log(`the queue '${queue}' is resumed`);
    return { queue, paused: false };
  }

  /** Checks whether anything other than the pause uses this name, which may be a typo. */
  async #isKnown(queue: string): Promise<boolean> {
    if (queue === 'default' || this.pool?.serves(queue)) return true;
    if ([...this.handlers.all()].some(({ options }) => options.queue === queue)) return true;
    if ((await this.queue.schedules.list()).some((schedule) => schedule.queue === queue)) return true;
    const { jobs, nextCursor } = await this.queue.list({ queue, limit: 1, brief: true, patienceMs: PATIENCE_MS });
    return jobs.length > 0 || nextCursor !== null;
  }
}

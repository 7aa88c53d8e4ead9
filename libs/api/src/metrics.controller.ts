import { Get, Header } from '@nestjs/common';
import { QueueService, type ProcessStats } from '@orchd/queue';
import { StorageAdapter, type StorageHealth } from '@orchd/storage';
import { collectDefaultMetrics, Counter, Gauge, Registry } from 'prom-client';
import { ApiController } from './api-controller.js';
import { DeadJobs } from './dead-jobs.js';
import { DeliveryMetrics } from './delivery-metrics.js';
import type { QueueDto } from './dto/queue.dto.js';
import { toUnservedDto } from './dto/stats.dto.js';
import { Operation } from './operation.js';
import { listQueues } from './queue-list.js';

const MS_PER_S = 1000;
/** A queue for each tenant would make a scrape hold up everything else; those with the most to do are told, and all that are paused. */
const MOST_QUEUES = 1000;

/** Undefined: this kind of storage has no such figure, and then the line is not there. */
type Figure = readonly [name: string, help: string, value: (stats: ProcessStats, health: StorageHealth) => number | undefined];

const GAUGES: readonly Figure[] = [
  ['orchd_workers_configured', 'Workers of this process.', ({ workers }) => workers.configured],
  ['orchd_workers_healthy', 'Workers that run and are not silent.', ({ workers }) => workers.healthy],
  ['orchd_workers_busy', 'Workers that hold a job.', ({ workers }) => workers.busy],
  ['orchd_workers_zombies', 'Handlers left alone that have not come back.', ({ workers }) => workers.zombies],
  ['orchd_workers_longest_run_seconds', 'How long the longest running handler has run.', ({ workers }) => seconds(workers.longestRunMs)],
  ['orchd_storage_writable', '1 while the storage takes jobs.', (_, { writable }) => Number(writable)],
  ['orchd_storage_segments', 'Segments of the log.', (_, { figures }) => figures.segments],
  ['orchd_storage_bytes', 'Length of the log.', (_, { figures }) => figures.bytes],
  ['orchd_storage_live_bytes', 'What of the log is still needed.', (_, { figures }) => figures.liveBytes],
  ['orchd_storage_disk_free_bytes', 'Free on the disk of the log.', (_, { figures }) => figures.diskFreeBytes],
  ['orchd_storage_fsync_p50_seconds', 'Median of the last syncs.', (_, { figures }) => seconds(figures.fsyncP50Ms)],
  ['orchd_storage_fsync_p99_seconds', 'The slowest of a hundred syncs.', (_, { figures }) => seconds(figures.fsyncP99Ms)],
];

const COUNTERS: readonly Figure[] = [
  ['orchd_jobs_submitted_total', 'Jobs taken by this process.', ({ submitted }) => submitted],
  ['orchd_jobs_retried_total', 'Failures that led to another attempt.', ({ retried }) => retried],
  ['orchd_jobs_requeued_total', 'Deliveries taken away from silent or vanished workers.', ({ requeued }) => requeued],
  ['orchd_stale_rejected_total', 'Results that came too late and were refused.', ({ staleRejected }) => staleRejected],
  ['orchd_workers_replaced_total', 'Workers whose slot was given to a new one.', ({ workers }) => workers.replaced],
];

/** Of the storage, and so the same in all processes that share it; but what is unserved depends on the handlers of each. */
const LABELLED = {
  jobs: ['orchd_jobs', 'Jobs stored, by state.', ['state']],
  queueJobs: ['orchd_queue_jobs', 'Ready and active jobs, by queue.', ['queue', 'state']],
  queuePaused: ['orchd_queue_paused', '1 while a queue is paused.', ['queue']],
  oldestReady: ['orchd_queue_oldest_ready_seconds', 'For how long the oldest ready job of a queue has waited.', ['queue']],
  dead: ['orchd_dead_jobs', 'Dead jobs, by queue and type; of more than 10,000 those that died last.', ['queue', 'type']],
  unserved: ['orchd_unserved_jobs', 'Ready jobs that nothing here can run: handler or workers are missing.', ['queue', 'type', 'reason']],
  unservedAge: ['orchd_unserved_oldest_seconds', 'For how long the oldest of them has waited.', ['queue', 'type', 'reason']],
  overdue: ['orchd_schedules_overdue', 'Stored schedules whose run is over a minute late, by job type.', ['type']],
} as const;

/** The figures of `/stats`, those of the deliveries, and those of the Node process, for Prometheus. */
@ApiController('metrics', { tag: 'Metrics' })
export class MetricsController {
  readonly #registry: Registry;
  readonly #gauges: Readonly<Record<keyof typeof LABELLED, Gauge>>;
  readonly #figures: ((stats: ProcessStats, health: StorageHealth) => void)[];

  constructor(
    private readonly queue: QueueService,
    private readonly storage: StorageAdapter,
    private readonly dead: DeadJobs,
    { registry }: DeliveryMetrics,
  ) {
    this.#registry = registry;
    const registers = [registry];
    const labelled = Object.entries(LABELLED).map(([key, [name, help, labels]]) => {
      return [key, new Gauge({ name, help, labelNames: labels, registers })];
    });
    this.#gauges = Object.fromEntries(labelled) as Record<keyof typeof LABELLED, Gauge>;
    this.#figures = [
      ...GAUGES.map(([name, help, value]) => {
        const gauge = new Gauge({ name, help, registers });
        return (...now: Parameters<typeof value>) => {
          const figure = value(...now);
          if (figure === undefined) gauge.remove();
          else gauge.set(figure);
        };
      }),
      ...COUNTERS.map(([name, help, value]) => {
        const counter = new Counter({ name, help, registers });
        return (...now: Parameters<typeof value>) => {
          counter.reset();
          counter.inc(value(...now));
        };
      }),
    ];
    collectDefaultMetrics({ register: registry });
  }

  /** Get metrics in the Prometheus text format. The request never waits for the disk. */
  @Get()
  @Operation({ id: 'getMetrics', lenient: true, responses: { 200: 'The metrics.' } })
  @Header('content-type', Registry.PROMETHEUS_CONTENT_TYPE)
  async get(): Promise<string> {
    // A storage that is away is what these figures are looked at for.
    const [counts, queues, unserved, dead, overdue] = await Promise.all([
      this.storage.counts().catch(() => ({})),
      listQueues(this.storage).catch(() => []),
      this.queue.unserved(),
      this.dead.errors().catch(() => null),
      this.queue.schedules.overdue().catch(() => []),
    ]);
    const gauges = this.#gauges;
    for (const gauge of Object.values(gauges)) gauge.reset();
    for (const [state, count] of Object.entries(counts)) gauges.jobs.set({ state }, count);
    for (const { queue, paused, ready, active, oldest_at: oldestAt } of mostTelling(queues)) {
      gauges.queueJobs.set({ queue, state: 'ready' }, ready);
      gauges.queueJobs.set({ queue, state: 'active' }, active);
      gauges.queuePaused.set({ queue }, Number(paused));
      gauges.oldestReady.set({ queue }, oldestAt === null ? 0 : Math.max(0, Date.now() - oldestAt) / MS_PER_S);
    }
    const kinds = new Set<string>();
    for (const { queue, type, jobs } of dead?.errors ?? []) {
      if (kinds.size < MOST_QUEUES) kinds.add(`${queue} ${type}`);
      if (kinds.has(`${queue} ${type}`)) gauges.dead.inc({ queue, type }, jobs);
    }
    for (const { queue, type, reason, jobs, oldest_s: ageS } of unserved.slice(0, MOST_QUEUES).map(toUnservedDto)) {
      gauges.unserved.set({ queue, type, reason }, jobs);
      gauges.unservedAge.set({ queue, type, reason }, ageS);
    }
    for (const { type } of overdue) gauges.overdue.inc({ type });
    for (const update of this.#figures) update(this.queue.processStats(), this.storage.health());
    return this.#registry.metrics();
  }
}

function mostTelling(queues: readonly QueueDto[]): readonly QueueDto[] {
  if (queues.length <= MOST_QUEUES) return queues;
  return queues.toSorted((a, b) => Number(b.paused) - Number(a.paused) || b.ready - a.ready).slice(0, MOST_QUEUES);
}

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / MS_PER_S;
}

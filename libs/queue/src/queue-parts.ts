import { InvalidArgumentError, OrchdError, systemClock, type Clock, type EnqueueOutcome, type StorageAdapter } from '@orchd/storage/core';
import { Enqueuer } from './enqueue/enqueuer.js';
import { JobFactory } from './enqueue/job-factory.js';
import { FigureRecorder } from './fleet/figure-recorder.js';
import { Fleet } from './fleet/fleet.js';
import type { HandlerRegistry } from './handler/handler.registry.js';
import type { JobRequest } from './job/job-request.js';
import type { Job } from './job/job.js';
import { LivePublisher } from './live/live-publisher.js';
import { LiveWatches } from './live/live-watches.js';
import { defaultLog } from './logging/log.js';
import { BacklogRefresh } from './maintenance/backlog-refresh.js';
import { JobActions, type CancelJobOptions } from './management/job-actions.js';
import { JobEdits } from './management/job-edits.js';
import { JobReads } from './management/job-reads.js';
import { QueueControls } from './management/queue-controls.js';
import { EnqueueChain } from './middleware/chain.js';
import { Warnings } from './mistakes/warnings.js';
import type { QueueOptions } from './queue-options.js';
import { CancelledRuns } from './schedule/cancelled-runs.js';
import type { ScheduledQueue } from './schedule/declared-scheduler.js';
import { FleetDefaults } from './schedule/fleet-defaults.js';
import { Schedules } from './schedule/schedules.js';
import { defaultClock } from './time/default-clock.js';
import { JobResults } from './results/job-results.js';
import { JobWaits } from './results/job-waits.js';
import { EmptyWait, type ScheduleRunner, type UntilEmptyOptions, type WaitHost } from './results/until-empty.js';
import type { WorkerPool } from './worker-pool.js';
import { NO_WORKERS, type PoolSnapshot } from './worker-pool/pool-snapshot.js';

const LOST_IN_COPY =
  "is in the memory of a handler's own process or thread, so nothing would run the job. Use a shared storage, or enqueue it with ctx.children";

/** The public methods that the parts call themselves, so that a subclass or a spy sees those calls too. */
interface QueueFacade extends ScheduledQueue {
  enqueue(request: JobRequest, options?: { sentAs?: unknown; validate?: boolean }): Promise<EnqueueOutcome>;
  waitFor(id: string, options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<Job | null>;
  cancel(id: string, options?: CancelJobOptions): Promise<Job>;
}

/** Builds the objects that implement a `QueueService`, connects them with the worker pool, and shuts them down. */
export class QueueParts {
  readonly jobs: JobFactory;
  readonly enqueuer: Enqueuer;
  readonly reads: JobReads;
  readonly edits: JobEdits;
  readonly actions: JobActions;
  readonly controls: QueueControls;
  readonly results: JobResults;
  readonly live: LiveWatches;
  readonly schedules: Schedules;
  readonly fleet: Fleet;
  /** The workers that use HTTP share it. */
  readonly deliveryPublisher: LivePublisher;
  /** It must run before counts are read from the storage. */
  readonly backlogRefresh: BacklogRefresh;
  /** `RemoteWorkers` adds its maintenance here, so that `untilEmpty` can run the schedules of a process without a pool. */
  readonly scheduleRunners = new Set<ScheduleRunner>();
  readonly emptyWaitHost: WaitHost;
  /** Dates the requests that replace a payload. */
  requestClock: Clock;
  /** Whether a handler's file has created this copy of the queue, which runs no jobs. */
  isCopy = false;
  readonly #waits: JobWaits;
  #isClosed = false;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly registry: HandlerRegistry,
    options: QueueOptions,
    readonly pool: WorkerPool | null,
    facade: QueueFacade,
  ) {
    const log = options.log ?? defaultLog('QueueService');
    const warnings = new Warnings(log);
    const clock = pool?.clock ?? systemClock;
    const isDraining = (): boolean => this.#isClosed;
    const { scheduleRunners } = this;
    this.requestClock = pool?.clock ?? defaultClock(storage);
    this.deliveryPublisher = pool?.deliveryPublisher ?? new LivePublisher(storage);
    this.backlogRefresh = new BacklogRefresh(storage, pool !== null, () => !registry.remoteTypes.isEmpty || scheduleRunners.size > 0);
    this.fleet = new Fleet(storage, clock, pool?.figures ?? new FigureRecorder(storage, systemClock));

    const jobs = (this.jobs = new JobFactory(storage, registry, options, pool, warnings, () => this.requestClock.wallMs()));
    const middleware = new EnqueueChain(options.enqueueMiddleware, (request) => jobs.queueOf(request));
    const waits = (this.#waits = new JobWaits(storage, this.deliveryPublisher.outcomes));
    this.enqueuer = new Enqueuer({ storage, jobs, middleware, waits, warnings, isRunning: (id) => pool?.isRunning(id) === true });

    this.live = new LiveWatches(storage, waits, log);
    this.emptyWaitHost = { storage, pool, scheduleRunners, poller: waits.poller, isDraining };
    this.results = new JobResults({
      waits,
      jobs,
      warnings,
      enqueue: (request: JobRequest, how) => facade.enqueue(request, how),
      waitFor: (id, how) => facade.waitFor(id, how),
      isDraining,
    });

    const cancelledRuns = new CancelledRuns(storage, log);
    const defaults = new FleetDefaults(storage, registry, jobs, clock);
    this.reads = new JobReads(storage, pool, this.backlogRefresh);
    this.controls = new QueueControls(storage, pool);
    this.edits = new JobEdits(storage, jobs, middleware, cancelledRuns, defaults);
    this.actions = new JobActions({
      storage,
      log,
      warnings,
      waits,
      cancelledRuns,
      events: registry.events,
      edits: this.edits,
      cancel: (id, how) => facade.cancel(id, how),
      assertAccepting: () => this.assertAccepting(),
    });
    this.schedules = new Schedules({
      storage,
      clock,
      handlers: () => jobs.handlers(),
      isRemoteType: (type) => registry.remoteTypes.has(type),
      check: (request) => defaults.check(request),
      requestOf: (name, schedule) => defaults.requestOf(name, schedule, (problem) => log.warn(`schedule '${name}': ${problem}`)),
      enqueue: (request, sentAs) => facade.enqueue(request, { sentAs }),
      warn: (message) => (options.log ?? defaultLog('schedules')).warn(message),
    });

    if (pool === null) return;
    pool.attach(facade, this.enqueuer, () => defaults.report());
    scheduleRunners.add(pool);
  }

  get isDraining(): boolean {
    return this.#isClosed || (this.pool?.draining ?? false);
  }

  /** Throws if a job that is added now could be lost. */
  assertAccepting(): void {
    const { persistent, shared } = this.storage.capabilities;
    if (this.isCopy && !persistent && !shared) throw new InvalidArgumentError('storage', LOST_IN_COPY);
    // Running handlers may still enqueue. Otherwise they would fail, and all their work would be repeated after the restart.
    // Other callers are accepted too, because recognizing a handler would need an AsyncLocalStorage around each one.
    if (!this.isDraining || this.pool?.isBusy) return;
    // A job that the storage keeps is run by the next process. On the WAL, no other process could accept it while the running jobs finish.
    const { state } = this.storage.health();
    if (persistent && (state === 'open' || state === 'full')) return;
    throw new OrchdError('draining', 'this process is shutting down and accepts no jobs');
  }

  async untilEmpty(options: UntilEmptyOptions): Promise<void> {
    this.registry.events.stopWaitingForCaller();
    await new EmptyWait(this.emptyWaitHost, options).run();
  }

  snapshot(): PoolSnapshot {
    return this.pool?.snapshot() ?? NO_WORKERS;
  }

  close(): void {
    this.#isClosed = true;
    this.live.close();
    this.#waits.close();
    if (!this.pool) void this.fleet.figures.close();
    // The pool's own hook may run later. Until then the pool would start jobs whose handlers cannot enqueue.
    this.pool?.drain();
  }
}

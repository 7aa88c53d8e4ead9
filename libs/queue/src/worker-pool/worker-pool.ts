import { clearInterval, setInterval } from 'node:timers';
import { InvalidArgumentError, MAX_TIMER_MS, systemClock, type Clock, type StorageAdapter } from '@orchd/storage';
import type { HandlerRegistry, RegisteredHandler } from '../handler/handler.registry.js';
import { Pruner } from '../maintenance/pruner.js';
import type { PeriodicService } from '../maintenance/periodic-service.js';
import { Reaper } from '../maintenance/reaper.js';
import { ScheduleRunner } from '../schedule/schedule-runner.js';
import { Scheduler, type ScheduledQueue } from '../schedule/scheduler.js';
import { ClaimLoop } from './claim-loop.js';
import { LoadFailures } from './sandbox/load-failures.js';
import { LeaseKeeper } from './lease-keeper.js';
import { Monitor } from './monitor.js';
import { PendingSettles } from './pending-settles.js';
import { poolSettings, type DeliveryReport, type PoolSettings, type WorkerPoolOptions } from './pool-options.js';
import { snapshotOf, type PoolCounters, type PoolSnapshot } from './pool-snapshot.js';
import { Runners } from './runners.js';
import { Settler } from './settler.js';
import { UnservedJobsWatch, type UnservedJobs, type UnservedReason } from './unserved-jobs.js';
import { Workers } from './workers.js';

/** How long a shutdown waits for the storage to answer, once no handler is waited for. */
const LAST_ANSWERS_MS = 1000;

/**
 * The workers of this process: claims jobs for free workers, runs their handlers, ends the deliveries, and watches over all of it.
 *
 *     claim loop --> workers --> runners --> settler --> storage
 *                      ^ end(worker, reason)
 *                      +-- monitor (hung), lease keeper (lease lost), the delivery's own timer (time-out, cancel)
 *
 * Shutting down is in three steps, as in the phases of a Nest application: `drain`, `finish`, and then the storage is closed.
 */
export class WorkerPool {
  readonly #settings: PoolSettings;
  readonly #counters: PoolCounters = { retried: 0, requeued: 0, staleRejected: 0, replaced: 0, zombies: 0 };
  readonly #settles: PendingSettles;
  readonly #failures: LoadFailures;
  readonly #runners: Runners;
  readonly #workers: Workers;
  readonly #loops = new Map<string, ClaimLoop>();
  readonly #monitor: Monitor;
  readonly #keeper: LeaseKeeper;
  readonly #unserved: UnservedJobsWatch;
  /** Look after stored jobs, until a shutdown begins. */
  readonly #maintenance: PeriodicService[];
  #queue: ScheduledQueue | null = null;
  #scheduler: Scheduler | null = null;
  #scheduleRunner: ScheduleRunner | null = null;
  #state: 'new' | 'running' | 'draining' | 'stopped' = 'new';
  #unsubscribe: (() => void) | null = null;
  #keepAlive: NodeJS.Timeout | null = null;
  #finishing: Promise<void> | null = null;
  #hurried = false;
  /** Looks whether what a shutdown waits for has come. */
  #look: (() => void) | null = null;

  /** Throws `invalid_argument` with the name of a bad option. */
  constructor(
    private readonly storage: StorageAdapter,
    private readonly registry: HandlerRegistry,
    options: WorkerPoolOptions = {},
  ) {
    const settings = (this.#settings = poolSettings(options, registry.events));
    const look = (): void => this.#look?.();
    const wake = (queue: string): void => this.#loops.get(queue)!.wake();
    this.#settles = new PendingSettles(storage, settings, this.#counters, look);
    const settler = new Settler(storage, settings, this.#counters, this.#settles);
    this.#failures = new LoadFailures(settings.clock, () => this.#claim());
    this.#runners = new Runners(settings, registry, this.#failures, () => Array.from(this.#loops.keys()).forEach(wake));
    this.#workers = new Workers(settings, registry, this.#runners, settler, this.#counters, wake, look);
    for (const queue of settings.queues.keys()) this.#loops.set(queue, new ClaimLoop(storage, settings, queue, this.#workers, look));
    this.#monitor = new Monitor(settings, registry, this.#workers);
    this.#keeper = new LeaseKeeper(settings, storage, this.#workers);
    this.#unserved = new UnservedJobsWatch(settings, storage, (queue, type) => this.#whyUnserved(queue, type));
    this.#maintenance = [this.#unserved, new Pruner(settings, storage, settings.keep)];
  }

  /** From `drain` on; a pool is not started again. */
  get draining(): boolean {
    return this.#state === 'draining' || this.#state === 'stopped';
  }

  /** The option `clock`, or that of the system. */
  get clock(): Clock {
    return this.#settings.clock;
  }

  /** Handlers or listeners of their jobs run, also while it drains. */
  get isBusy(): boolean {
    return this.#workers.busy().length > 0 || !this.registry.events.isIdle;
  }

  /**
   * After `finish`: there are threads that were killed and stand in native code. Node waits for these in `process.exit`, and only a signal
   * ends the process before they return.
   */
  get hasStuckThreads(): boolean {
    return this.#state === 'stopped' && this.#runners.threads > 0;
  }

  serves(queue: string): boolean {
    return this.#loops.has(queue);
  }

  handles(type: string): boolean {
    return this.registry.get(type) !== undefined;
  }

  /** Ready jobs that wait in vain for this process: for a queue that it does not serve, or a handler that it does not have or cannot load. */
  unserved(): Promise<readonly UnservedJobs[]> {
    return this.#unserved.jobs();
  }

  /** Tells `listener` of every delivery that is over, as the option `onDelivered` does. */
  onDelivered(listener: (report: DeliveryReport) => void): void {
    this.#settings.onDelivered.push(listener);
  }

  /** @internal Where the jobs go that handlers have schedules for. `QueueService` makes itself known here. */
  scheduleInto(queue: ScheduledQueue): void {
    this.#queue = queue;
  }

  snapshot(): PoolSnapshot {
    const busy = this.#workers.busy().map(({ delivery }) => delivery);
    return snapshotOf(this.#workers.size, busy, this.#counters, this.#state === 'running', this.#settings.clock.monoMs());
  }

  /** Begins to claim; the storage should be open. Does nothing the second time, or after `drain`. Throws `invalid_argument`: see `schedules`. */
  start(): void {
    if (this.#state !== 'new') return;
    this.#startScheduler();
    this.#addScheduleRunner();
    this.#tellOfIdleHandlers();
    this.#state = 'running';
    // The clock's timers hold no process alive, and a long poll may not either; a process with workers has work to do. Not a test that moves the
    // clock itself: one that failed before it closed its application would never end.
    if (this.#settings.clock === systemClock) this.#keepAlive = setInterval(() => undefined, MAX_TIMER_MS);
    const unsubscribes = [
      this.storage.subscribe((event) => {
        if (event.type === 'cancel_requested') this.#workers.cancel(event.lease);
      }),
      this.registry.subscribe(() => this.#claim()),
    ];
    this.#unsubscribe = () => unsubscribes.forEach((unsubscribe) => unsubscribe());
    const reaped = (jobs: number): void => void (this.#counters.requeued += jobs);
    if (this.storage.capabilities.shared) {
      this.#maintenance.push(new Reaper(this.#settings, this.storage, () => this.#keeper.extendAll(), reaped));
    }
    for (const service of [this.#monitor, this.#keeper, ...this.#maintenance]) service.start();
    this.#claim();
  }

  /** Stops claiming. Running jobs go on, watched as before. */
  drain(): void {
    if (this.draining) return;
    this.#state = 'draining';
    for (const loop of this.#loops.values()) loop.stop();
    void this.#scheduler?.stop();
    void this.#scheduleRunner?.stop();
    this.#workers.drain();
  }

  /**
   * Resolves when every running job is over: by itself within the grace time, or given back, no attempt charged. Always resolves, at the
   * latest about two seconds after the grace time, also when the storage does not answer; what it could not be told is left to the leases.
   */
  finish(): Promise<void> {
    this.drain();
    this.#finishing ??= this.#finish();
    return this.#finishing;
  }

  /** Drains and finishes. */
  stop(): Promise<void> {
    return this.finish();
  }

  /** Ends the grace time now, or makes a later `finish` go without. */
  hurry(): void {
    this.#hurried = true;
    this.#look?.();
  }

  #whyUnserved(queue: string, type: string): UnservedReason | null {
    if (!this.serves(queue)) return 'no_workers';
    if (!this.handles(type)) return 'no_handler';
    return this.#failures.has(type) ? 'not_loading' : null;
  }

  /** Claims jobs of the types that can be run now: those with a handler whose module does not fail to load at the moment. */
  #claim(): void {
    if (this.#state !== 'running') return;
    const types = Array.from(this.registry.all(), ({ type }) => type).filter((type) => this.#failures.current(type) === null);
    for (const loop of this.#loops.values()) loop.start(types);
  }

  #startScheduler(): void {
    if (!this.#settings.schedules) return;
    const schedule = (handler: RegisteredHandler): void => {
      if (handler.options.schedules === undefined || this.draining) return;
      if (this.#queue === null) throw new InvalidArgumentError('schedules', `of '${handler.type}' need a QueueService in this process`);
      if (!this.#scheduler)
        this.#maintenance.push((this.#scheduler = new Scheduler(this.#settings, this.#queue, (queue) => this.serves(queue))));
      this.#scheduler.add(handler);
    };
    for (const handler of this.registry.all()) schedule(handler);
    this.registry.subscribe((handler) => {
      schedule(handler);
      this.#scheduler?.start();
    });
  }

  #addScheduleRunner(): void {
    if (!this.#settings.schedules || this.#queue === null || !this.storage.capabilities.schedules) return;
    this.#scheduleRunner = new ScheduleRunner(this.#settings, this.storage, this.#queue, ({ type, queue }) => {
      const handler = this.registry.get(type);
      return handler !== undefined && this.serves(queue ?? handler.options.queue ?? 'default');
    });
    this.#maintenance.push(this.#scheduleRunner);
  }

  /** Right where another process serves the queue, and else a mistake that shows only by jobs that never come. */
  #tellOfIdleHandlers(): void {
    for (const { type, options } of this.registry.all()) {
      const queue = options.queue ?? (options.schedules && 'default');
      if (queue === undefined || this.serves(queue)) continue;
      this.#settings.log.warn(`'${type}' has the queue '${queue}', which no worker of this process serves: see the option queues`);
    }
  }

  async #finish(): Promise<void> {
    const { shutdownGraceMs, log } = this.#settings;
    let maintained = false;
    this.registry.events.onIdle = () => this.#look?.();
    // Not awaited: a tick may be waiting for a storage that is gone.
    void Promise.all(this.#maintenance.map((service) => service.stop())).then(() => {
      maintained = true;
      this.#look?.();
    });
    // What still waits for its thread has not begun and will not.
    for (const worker of this.#workers.busy()) if (!worker.delivery.isEntered) this.#workers.end(worker, 'shutdown');
    await this.#until(() => this.#hurried || this.#quiet(), shutdownGraceMs);
    const unfinished = this.#workers.busy();
    if (unfinished.length > 0) log.warn(`${unfinished.length} jobs still run and are given back (shutdownGraceMs ${shutdownGraceMs})`);
    for (const worker of unfinished) this.#workers.end(worker, 'shutdown');
    await this.#until(() => this.#quiet() && this.#polls() === 0 && maintained, LAST_ANSWERS_MS);
    if (this.#settles.size > 0) log.error(`the storage did not answer for ${this.#settles.size} jobs`);
    await this.#close();
  }

  async #close(): Promise<void> {
    this.#state = 'stopped';
    this.#settles.close();
    this.#unsubscribe?.();
    await Promise.all([this.#monitor.stop(), this.#keeper.stop(), this.#runners.close()]);
    if (this.#keepAlive) clearInterval(this.#keepAlive);
  }

  /** No handler or listener runs, and every end is known to the storage. */
  #quiet(): boolean {
    return this.#settles.size === 0 && !this.isBusy;
  }

  #polls(): number {
    let polls = 0;
    for (const loop of this.#loops.values()) polls += loop.polls;
    return polls;
  }

  /** Resolves when the condition holds at a look, or after `ms`. */
  #until(holds: () => boolean, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const over = (): void => {
        this.#look = null;
        cancel();
        resolve();
      };
      const cancel = this.#settings.clock.setTimer(ms, over);
      this.#look = () => void (holds() && over());
      this.#look();
    });
  }
}

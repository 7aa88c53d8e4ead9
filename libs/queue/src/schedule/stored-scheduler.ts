import type { ScheduleRecord, StorageAdapter } from '@orchd/storage/core';
import { isEncrypted, keyIdOf, undecryptable } from '@orchd/storage/internal';
import { isTransient } from '../backoff/storage-retry.js';
import { nextTurn } from '../real-timers.js';
import { NotifiedService, type PeriodicSettings } from '../time/periodic-service.js';
import { runSchedule, type SchedulerHost } from './run-schedule.js';
import { SkipLog } from './skip-log.js';
import { decodeSchedule, ON_TIME_MS, SCHEDULE_CHANNEL, schedulePages, type ScheduleRequest } from './stored-schedule.js';

/** How far a tick looks ahead while schedules are coming due, after a failure, and while broadcasts do not arrive. */
const BUSY_POLL_MS = 1000;
/** How far it looks ahead otherwise. It still polls, because a broadcast can be lost. */
const IDLE_POLL_MS = 15_000;
/** How many schedules are handled before yielding to the event loop. Thousands may be due at midnight. */
const BATCH_SIZE = 100;
const REMINDER_MS = 3_600_000;

/**
 * Enqueues the jobs of stored schedules when they are due. Every process does this, without a leader. Each tick reads the schedules that
 * are due by the next known run or within the poll interval, and then sleeps until the first of them or the end of that period.
 */
export class StoredScheduler extends NotifiedService {
  protected readonly name = 'stored schedules';
  /** When to wake up, in epoch ms: at the next run, or at the end of the period that the last tick queried. */
  #nextAt = Infinity;
  /** The times of future runs that ticks have read. They only shorten later reads, so an outdated or missing one delays no run. */
  readonly #knownRuns = new Set<number>();
  /** Whether the last tick found a schedule that this process can run. */
  #isBusy = false;
  /** When polling last started to succeed. It is null before the first tick and after a failed one. */
  #watchedSince: number | null = null;
  /** When the last warning about a schedule that does not run was logged, by job type or by the missing key. */
  readonly #warnedAt = new Map<string, number>();
  readonly #host: SchedulerHost;
  readonly #random: () => number;

  /** @param canRun whether this process enqueues the jobs of a schedule. It needs no handler for that, but a handler supplies their defaults. */
  constructor(
    settings: PeriodicSettings,
    storage: StorageAdapter,
    queue: SchedulerHost['queue'],
    private readonly canRun: (request: ScheduleRequest) => boolean,
    handlerOf: SchedulerHost['handlerOf'] = () => undefined,
  ) {
    super(settings, storage, SCHEDULE_CHANNEL);
    this.#host = { storage, queue, handlerOf, skips: new SkipLog(this.log, this.clock) };
    this.#random = settings.random;
  }

  /** Call this when `canRun` may have become true for a schedule. */
  wake(): void {
    this.hasten();
  }

  protected intervalMs(): number {
    return Math.min(this.#watchedSince === null ? BUSY_POLL_MS : IDLE_POLL_MS, Math.max(0, this.#nextAt - this.clock.wallMs()));
  }

  protected async tick(signal: AbortSignal): Promise<void> {
    const watchedSince = this.#watchedSince ?? this.clock.wallMs();
    this.#watchedSince = null;
    await this.listen(signal, (dueAt) => Number(dueAt) < this.#nextAt);
    this.#nextAt = Math.ceil(this.clock.wallMs()) + (this.#isBusy || !this.isNotified ? BUSY_POLL_MS : IDLE_POLL_MS);
    // Without this bound, each run would read all schedules of the poll interval again.
    const dueBy = Math.min(this.#nextAt, this.#nextKnownRun());
    this.#isBusy = false;
    const failures: unknown[] = [];
    const run = (record: ScheduleRecord) => this.#runIfDue(record, watchedSince).catch((error: unknown) => failures.push(error));
    for await (const page of schedulePages(this.storage, { dueBy })) {
      for (const [i, batch] of this.#batchesOf(page).entries()) {
        if (signal.aborted) return;
        if (i > 0) await nextTurn();
        await Promise.all(batch.map(run));
      }
      if (signal.aborted) return;
    }
    // This follows the read, so that a failed read is repeated after the poll interval and not for every known run.
    this.#wakeAt(dueBy);
    // A schedule that always fails must not hide an error after which `untilEmpty` has to try again.
    if (failures.length > 0) throw failures.find(isTransient) ?? failures[0];
    this.#watchedSince = watchedSince;
    if (this.#nextAt <= this.clock.wallMs()) this.hasten();
  }

  /** Deletes the known runs that have come due. Returns the earliest remaining run, or Infinity if there is none. */
  #nextKnownRun(): number {
    const now = this.clock.wallMs();
    let first = Infinity;
    for (const at of this.#knownRuns) {
      if (at <= now) this.#knownRuns.delete(at);
      else first = Math.min(first, at);
    }
    return first;
  }

  /**
   * If more than one batch is due on a shared storage, each process takes the batches in its own random order, and skips the schedules that
   * another one has run. It still visits every batch, so no run waits for a process that has died.
   */
  #batchesOf(page: readonly ScheduleRecord[]): ScheduleRecord[][] {
    const batches: ScheduleRecord[][] = [];
    for (let i = 0; i < page.length; i += BATCH_SIZE) batches.push(page.slice(i, i + BATCH_SIZE));
    const now = this.clock.wallMs();
    const due = page.filter(({ dueAt }) => (dueAt ?? Infinity) <= now);
    if (!this.storage.capabilities.shared || due.length <= BATCH_SIZE) return batches;
    const shuffled: ScheduleRecord[][] = [];
    while (batches.length > 0) shuffled.push(...batches.splice(Math.floor(this.#random() * batches.length) % batches.length, 1));
    return shuffled;
  }

  async #runIfDue(record: ScheduleRecord, watchedSince: number): Promise<void> {
    const { name, text } = record;
    // With keys, the storage has already left such a schedule out.
    if (isEncrypted(text))
      return this.#remind(keyIdOf(text)!, `the schedule '${name}' does not run here: ${undecryptable('its definition', text).problem}`);
    const dueAt = record.dueAt ?? Infinity;
    const { request } = decodeSchedule(record);
    if (!this.canRun(request)) return this.#warnIfOverdue(name, request, dueAt);
    this.#isBusy = true;
    if (dueAt > this.clock.wallMs()) {
      this.#knownRuns.add(dueAt);
      return this.#wakeAt(dueAt);
    }
    const readAt = this.clock.wallMs();
    // While it waited behind thousands of others, the schedule may have been run, paused or deleted.
    const [fresh] = await this.storage.schedules({ name, dueBy: dueAt });
    // The next poll must be soon, to find out when a schedule that another process has run is due again.
    if (fresh === undefined) return this.#wakeAt(this.clock.wallMs() + BUSY_POLL_MS);
    // While this process was suspended, another one may have run the schedule, and its jobs may have been pruned.
    const isOutdated = (): boolean => this.storage.capabilities.shared && this.clock.wallMs() - readAt > ON_TIME_MS;
    this.#wakeAt(await runSchedule({ ...this.#host, isOutdated }, fresh, this.clock.wallMs(), watchedSince));
  }

  #warnIfOverdue(name: string, { type }: ScheduleRequest, dueAt: number): void {
    if (this.clock.wallMs() - dueAt <= ON_TIME_MS) return;
    this.#remind(type, `the schedule '${name}' is overdue: it needs a process with a handler for '${type}' and workers for its queue`);
  }

  #remind(topic: string, message: string): void {
    const now = this.clock.wallMs();
    if (now - (this.#warnedAt.get(topic) ?? -Infinity) <= REMINDER_MS) return;
    this.#warnedAt.set(topic, now);
    this.log.warn(message);
  }

  #wakeAt(at: number | null): void {
    this.#nextAt = Math.min(this.#nextAt, at ?? Infinity);
  }
}

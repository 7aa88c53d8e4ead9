import { setImmediate } from 'node:timers/promises';
import { hasCode, type ScheduleRecord, type StorageAdapter } from '@orchd/storage';
import { PeriodicService, type PeriodicSettings } from '../maintenance/periodic-service.js';
import { findAmbiguities } from './ambiguity.js';
import type { ScheduledQueue } from './scheduler.js';
import { decodeSchedule, dueRuns, encodeSchedule, jobIdAt, jobOf, lastSkippedRun, nextRunAt, ON_TIME_MS } from './stored-schedule.js';
import type { ScheduleRequest } from './stored-schedule.js';

/** Polling is needed because another process can store a schedule at any time. */
const POLL_MS = 1000;
/** How many schedules are handled before yielding to the event loop. Thousands may be due at midnight. */
const BATCH_SIZE = 25;
const REMINDER_MS = 3_600_000;

/**
 * Enqueues the jobs of stored schedules when they are due. Every process does this, without a leader. It first enqueues the job, whose ID
 * contains the time of the run, and then advances the schedule. A crash between the two steps repeats the request, so no run is lost.
 */
export class ScheduleRunner extends PeriodicService {
  protected readonly name = 'stored schedules';
  protected override readonly ticksAtStart = true;
  /** When to wake up, in epoch ms: at the next run, or at the end of the period that the last tick queried. */
  #nextAt = Infinity;
  /** When polling last started to succeed. It is null before the first tick and after a failed one. */
  #watchedSince: number | null = null;
  /** When the last overdue warning was logged, by job type. */
  readonly #warnedAt = new Map<string, number>();
  /** Ambiguous timings that have been logged. Thousands of schedules may share one. */
  readonly #loggedAmbiguities = new Set<string>();

  /** @param canRun whether this process has the schedule's handler, which supplies the job defaults, and workers for its queue */
  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
    private readonly queue: Pick<ScheduledQueue, 'enqueue'>,
    private readonly canRun: (request: ScheduleRequest) => boolean,
  ) {
    super(settings);
  }

  protected intervalMs(): number {
    return Math.min(POLL_MS, Math.max(0, this.#nextAt - this.clock.wallMs()));
  }

  protected async tick(signal: AbortSignal): Promise<void> {
    this.#nextAt = Math.ceil(this.clock.wallMs()) + POLL_MS;
    const watchedSince = this.#watchedSince ?? this.clock.wallMs();
    this.#watchedSince = null;
    const soon = await this.storage.schedules({ dueBy: this.#nextAt });
    const failures: unknown[] = [];
    for (let i = 0; i < soon.length && !signal.aborted; i += BATCH_SIZE) {
      await Promise.all(
        soon.slice(i, i + BATCH_SIZE).map((record) => this.#runIfDue(record, watchedSince).catch((error: unknown) => failures.push(error))),
      );
      if (i + BATCH_SIZE < soon.length) await setImmediate();
    }
    if (failures.length > 0 && !signal.aborted) throw failures[0];
    this.#watchedSince = watchedSince;
    if (this.#nextAt <= this.clock.wallMs()) this.hasten();
  }

  async #runIfDue(record: ScheduleRecord, watchedSince: number): Promise<void> {
    const { name, dueAt } = record;
    const now = this.clock.wallMs();
    if (dueAt === null || dueAt > now) return this.#wakeAt(dueAt);
    const { request } = decodeSchedule(record);
    if (this.canRun(request)) {
      // While it waited behind thousands of others, the schedule may have been run, paused or deleted.
      const [fresh] = await this.storage.schedules({ name, dueBy: dueAt });
      if (fresh !== undefined) await this.#run(fresh, watchedSince);
    } else if (now - dueAt > ON_TIME_MS && now - (this.#warnedAt.get(request.type) ?? -Infinity) > REMINDER_MS) {
      this.#warnedAt.set(request.type, now);
      this.log.warn(`the schedule '${name}' is overdue: it needs a process with a handler for '${request.type}' and workers for its queue`);
    }
  }

  async #run(record: ScheduleRecord, watchedSince: number): Promise<void> {
    const { name, text } = record;
    const now = this.clock.wallMs();
    const schedule = decodeSchedule(record);
    this.#warnIfAmbiguous(name, schedule.request);
    const runs = dueRuns(schedule, now, watchedSince);
    for (const at of runs) {
      await this.queue.enqueue({ ...jobOf(schedule.request), id: jobIdAt(name, at) }).catch((error: unknown) => {
        // A conflict means that this run already got a job from the previous version of the schedule.
        if (!hasCode(error, 'conflict')) throw error;
      });
    }
    const nextAt = nextRunAt(schedule.request, now);
    const skippedAt = lastSkippedRun(schedule, runs, now) ?? schedule.skippedAt;
    // This has no effect if another process was faster or the schedule was edited. The next tick then reads it again.
    await this.storage.changeSchedule({
      name,
      expected: text,
      next: encodeSchedule({ ...schedule, nextAt, lastAt: runs.at(-1) ?? schedule.lastAt, skippedAt }),
    });
    this.#wakeAt(nextAt);
  }

  #warnIfAmbiguous(name: string, request: ScheduleRequest): void {
    for (const { problem } of findAmbiguities(request)) {
      if (!this.#loggedAmbiguities.has(problem)) this.log.warn(`schedule '${name}': ${problem}`);
      this.#loggedAmbiguities.add(problem);
    }
  }

  #wakeAt(at: number | null): void {
    this.#nextAt = Math.min(this.#nextAt, at ?? Infinity);
  }
}

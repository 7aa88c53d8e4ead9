import { LIMITS, OrchdError, QUEUE_PATTERN, type Clock, type PendingCount, type StorageAdapter } from '@orchd/storage/core';
import { checkOptions, is, type OptionChecks } from '@orchd/storage/internal';
import { isTransient } from '../backoff/storage-retry.js';
import { isDuration } from '../mistakes/durations.js';
import { defaultClock } from '../time/default-clock.js';
import type { UnservedJobs } from '../worker-pool/supervise/unserved-jobs.js';
import type { JobPoller } from './job-poller.js';

/** The options of `QueueService.untilEmpty`. */
export interface UntilEmptyOptions {
  /** Waits only for the jobs of this queue or these queues. Default: all queues. */
  readonly queue?: string | readonly string[];
  /** A retry, a sleep, a delayed child or the timeout of a signal is waited for if it is due within this many milliseconds. Default: 60,000. */
  readonly withinMs?: number;
  /** Rejects with `not_finished` after this many milliseconds. Default: no limit. */
  readonly timeoutMs?: number;
  /** Stops the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

const OPTION_CHECKS: OptionChecks<UntilEmptyOptions> = {
  queue: (field, names: unknown) => [names].flat().forEach((name) => is.matching(QUEUE_PATTERN)(field, name as never)),
  withinMs: isDuration(),
  timeoutMs: isDuration(),
  signal: is.anything,
};

/** A part of this process that runs schedules. */
export interface ScheduleRunner {
  runSchedules(): Promise<void>;
}

export interface WaitHost {
  readonly storage: StorageAdapter;
  readonly pool: { readonly isQuiet: boolean; unserved(): Promise<readonly UnservedJobs[]> } | null;
  readonly scheduleRunners: Iterable<ScheduleRunner>;
  readonly poller: JobPoller;
  isDraining(): boolean;
}

/** How long jobs that this process cannot run must stay untouched. A worker in another process would have claimed them by then. */
const UNSERVED_PATIENCE_MS = 3000;

/** One call of `untilEmpty`. */
export class EmptyWait {
  readonly #queues: readonly string[] | null;
  readonly #withinMs: number;
  readonly #clock: Clock;
  #pending: readonly PendingCount[] = [];
  /** Since when no pending job has been running and their number has stayed the same. */
  #standstill: { readonly waiting: number; readonly sinceMs: number } | null = null;
  /** The waiting parent that the last scan found. */
  #parentId: string | null = null;

  /** @param listUnserved lists the ready jobs that the wait may give up on */
  constructor(
    private readonly host: WaitHost,
    private readonly options: UntilEmptyOptions,
    private readonly listUnserved = async (): Promise<readonly UnservedJobs[]> => (await host.pool?.unserved()) ?? [],
  ) {
    checkOptions('untilEmpty', options, OPTION_CHECKS);
    this.#clock = defaultClock(host.storage);
    this.#queues = options.queue === undefined ? null : [options.queue].flat();
    this.#withinMs = options.withinMs ?? 60_000;
  }

  async run(): Promise<void> {
    const { timeoutMs = Infinity, signal } = this.options;
    const assertRunning = (): void => {
      signal?.throwIfAborted();
      if (this.host.isDraining()) throw new OrchdError('draining', 'this process is shutting down, and the queue may not be empty');
    };
    const check = async (): Promise<boolean> => {
      assertRunning();
      try {
        if (!(await this.#isEmpty())) return false;
        // A stored schedule may be due, and one with `overlap: 'skip'` enqueues its next job only after the previous job has finished.
        await Promise.all(Array.from(this.host.scheduleRunners, (runner) => runner.runSchedules()));
        assertRunning();
        // The counts are atomic, but pauses, parents and listeners are read separately. The second pass notices a change in between.
        return await this.#isEmpty();
      } catch (error) {
        assertRunning();
        if (isTransient(error)) return false;
        throw error;
      }
    };
    if (await this.host.poller.until(check, timeoutMs, signal)) return;
    const left = this.#pending.map(({ queue, active, waiting }) => `. '${queue}' has ${active} active and ${waiting} waiting jobs`);
    throw new OrchdError('not_finished', `the queue was not empty after ${timeoutMs} ms${left.join('')}`);
  }

  async #isEmpty(): Promise<boolean> {
    const { storage, pool } = this.host;
    // The listener of a job that has finished may still enqueue the next one.
    const wasQuiet = pool?.isQuiet ?? true;
    const { queues, isPartial } = await storage.pendingJobs(this.#withinMs);
    const all = await this.#withoutPaused(queues);
    this.#pending = all.filter(({ queue }) => this.#includes(queue));
    if (this.#pending.length === 0 && all.length > 0 && (await this.#hasWaitingParent())) this.#pending = all;
    await this.#assertServed();
    return this.#pending.length === 0 && !isPartial && (wasQuiet || all.length > 0);
  }

  /** The running jobs of a paused queue still count, and so do all jobs if the pause expires soon, as it does after `RateLimited`. */
  async #withoutPaused(queues: readonly PendingCount[]): Promise<readonly PendingCount[]> {
    if (queues.every(({ active }) => active > 0)) return queues;
    const untilAt = (await this.host.storage.wallTime()) + this.#withinMs;
    const paused = (await this.host.storage.queues()).filter(({ paused, pausedUntil = Infinity }) => paused && pausedUntil > untilAt);
    return queues.filter(({ queue, active }) => active > 0 || !paused.some((entry) => entry.queue === queue));
  }

  /** Whether a job of the selected queues waits for children, which may be among the pending jobs of other queues. */
  async #hasWaitingParent(): Promise<boolean> {
    const { storage } = this.host;
    if (this.#parentId !== null && (await storage.get(this.#parentId))?.waitsFor === 'children') return true;
    for (const queue of this.#queues ?? []) {
      for (let cursor: string | null | undefined; cursor !== null;) {
        const page = await storage.list({ queue, state: 'delayed', cursor, limit: LIMITS.list, brief: true });
        this.#parentId = page.jobs.find(({ waitsFor }) => waitsFor === 'children')?.id ?? null;
        if (this.#parentId !== null) return true;
        cursor = page.nextCursor;
      }
    }
    return false;
  }

  /** Throws if only jobs that nothing runs are left, because the wait would never finish. */
  async #assertServed(): Promise<void> {
    const { pool } = this.host;
    const nowMs = this.#clock.monoMs();
    const waiting = this.#pending.reduce((sum, counts) => sum + counts.waiting, 0);
    if (pool === null || waiting === 0 || this.#pending.some(({ active }) => active > 0)) {
      this.#standstill = null;
      return;
    }
    if (this.#standstill?.waiting !== waiting) this.#standstill = { waiting, sinceMs: nowMs };
    if (nowMs - this.#standstill.sinceMs < UNSERVED_PATIENCE_MS) return;
    const unserved = (await this.listUnserved()).filter((jobs) => this.#pending.some(({ queue }) => queue === jobs.queue));
    if (unserved.reduce((sum, { ready, hasMore }) => sum + (hasMore ? Infinity : ready), 0) < waiting) return;
    const left = unserved.map(({ queue, type, ready, reason }) => `${ready} of type '${type}' in '${queue}' (${reason})`);
    throw new OrchdError('not_finished', `no process runs the remaining jobs: ${left.join(', ')}`);
  }

  #includes(queue: string): boolean {
    return this.#queues?.includes(queue) ?? true;
  }
}

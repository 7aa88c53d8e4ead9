import { MAX_TIMER_MS, type Clock, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { clearInterval, setInterval } from '../real-timers.js';

/** On a shared storage, the poll interval is a quarter of the time waited so far, within these bounds. */
export const MIN_POLL_MS = 20;
const MAX_POLL_MS = 1000;
/** No job has this id, so only an abort or `wakeAll` wakes a poll that uses it. */
const NO_JOB = '';

/** Reads a job, and resolves with the time until its next read in milliseconds, or with null to stop. `wake` cuts that time short. */
type PollStep = (wake: () => void) => Promise<number | null>;

export function pollMs(waitedMs: number): number {
  return Math.min(Math.max(waitedMs / 4, MIN_POLL_MS), MAX_POLL_MS);
}

/** Shortens a delay by up to half, so that polls that started at different times coincide, and the storage can read their jobs together. */
export function aligned(delayMs: number, nowMs: number): number {
  const gridMs = MAX_POLL_MS / 2 ** Math.ceil(Math.log2((2 * MAX_POLL_MS) / delayMs));
  return Math.ceil(delayMs - ((nowMs + delayMs) % gridMs));
}

/** The clock's timers do not keep the process alive, so a process without workers would exit during a wait. Returns a function that stops. */
export function keepAlive(): () => void {
  const timer = setInterval(() => undefined, MAX_TIMER_MS);
  return () => clearInterval(timer);
}

/** Runs the polls of waits and watches, and cuts their sleeps short when there is news of their job. */
export class JobPoller {
  /** The functions that cut short the sleeps of each job's polls. */
  readonly #sleepers = new Map<string, Set<() => void>>();
  readonly #reads = new Map<string, Promise<JobRecord | null>>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly clock: Clock,
  ) {}

  /** Polls until `check` resolves with true, or resolves with false after `waitMs`. `check` must throw after an abort and in a shutdown. */
  async until(check: () => Promise<boolean>, waitMs: number, signal?: AbortSignal): Promise<boolean> {
    const startMs = this.clock.monoMs();
    let isMet = false;
    const step: PollStep = async () => {
      isMet = await check();
      const waitedMs = this.clock.monoMs() - startMs;
      return isMet || waitedMs >= waitMs ? null : Math.min(waitMs - waitedMs, pollMs(waitedMs));
    };
    await this.poll(NO_JOB, step, signal).finally(keepAlive());
    return isMet;
  }

  /** Calls `step` now, and again after each delay that it returns. It is called early when the job is woken, and on an abort. */
  async poll(id: string, step: PollStep, signal?: AbortSignal, clock: Clock = this.clock): Promise<void> {
    for (;;) {
      let wake!: () => void;
      const woken = new Promise<void>((resolve) => (wake = resolve));
      // Subscribe before reading, so that no event is missed in between.
      const sleepers = this.#sleepers.getOrInsert(id, new Set()).add(wake);
      signal?.addEventListener('abort', wake);
      try {
        const delayMs = await step(wake);
        if (delayMs === null) return;
        const stopTimer = clock.setTimer(delayMs, wake);
        await woken;
        stopTimer();
      } finally {
        signal?.removeEventListener('abort', wake);
        sleepers.delete(wake);
        if (sleepers.size === 0) this.#sleepers.delete(id);
      }
    }
  }

  /**
   * On a shared storage, concurrent waits for a job share one read. A local storage is not polled, so a wait that joined an earlier read
   * could miss the event that arrived in between.
   */
  read(id: string): Promise<JobRecord | null> {
    if (!this.storage.capabilities.shared) return this.storage.get(id);
    let read = this.#reads.get(id);
    if (read === undefined) {
      const done = (): void => {
        if (this.#reads.get(id) === read) this.#reads.delete(id);
      };
      this.#reads.set(id, (read = this.storage.get(id)));
      read.then(done, done);
    }
    return read;
  }

  wake(id: string): void {
    // A read that is in flight may be older than the news.
    this.#reads.delete(id);
    for (const wake of this.#sleepers.get(id) ?? []) wake();
  }

  wakeAll(): void {
    for (const id of this.#sleepers.keys()) this.wake(id);
  }
}

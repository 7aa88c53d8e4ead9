import { hasCode, ID_PATTERN, MAX_TIMER_MS, type Clock, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { defaultClock } from '../maintenance/default-clock.js';
import { receivesBroadcasts } from '../maintenance/periodic-service.js';
import { clearInterval, setInterval } from '../real-timers.js';
import { reachesOtherProcesses } from './id-channel.js';
import { toJob, type Job } from './job.js';
import { keptOutcome } from './kept-outcomes.js';
import { OwnWaits } from './own-waits.js';
import { RecentIds } from './recent-ids.js';
import { KEEP_MS, RemovedJobs } from './removed-jobs.js';

const FINISHED: readonly string[] = ['done', 'dead', 'cancelled'];
/** On a shared storage, the poll interval is a quarter of the time waited so far, within these bounds. */
const MIN_POLL_MS = 20;
const MAX_POLL_MS = 1000;
/** How long a wait whose job has disappeared asks the workers for the outcome, before it concludes that the job was deleted. */
const ASK_WORKERS_MS = 1000;
const RECENT_JOBS = 10_000;
/** No job has this id, so only an abort or `close` wakes a poll that uses it. */
const NO_JOB = '';

/** Reads a job, and resolves with the time until its next read in milliseconds, or with null to stop. */
type PollStep = () => Promise<number | null>;

/** How a wait has finished. */
export interface WaitOutcome {
  /** The last read of the storage. */
  readonly record: JobRecord | null;
  /** The job, which can be known even if its record has been removed. */
  readonly job: Job | null;
}

function pollMs(waitedMs: number): number {
  return Math.min(Math.max(waitedMs / 4, MIN_POLL_MS), MAX_POLL_MS);
}

/**
 * Polls the jobs that `waitFor`, `result` and `watch` are interested in. A job is read at once when it finishes in this process, or when
 * the worker in another process reports that it has finished.
 */
export class JobPoller {
  /** The latest ids that were generated for this process. Such a job is known to have existed, even if no wait has seen it. */
  readonly generatedIds = new RecentIds(RECENT_JOBS);
  readonly #waits: OwnWaits;
  /** The functions that cut short the sleeps of each job's polls. */
  readonly #sleepers = new Map<string, Set<() => void>>();
  readonly #reads = new Map<string, Promise<JobRecord | null>>();
  readonly #unsubscribe: () => void;
  #closed = false;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly clock: Clock = defaultClock(storage),
  ) {
    this.#waits = new OwnWaits(storage, (id) => this.#wake(id));
    this.#unsubscribe = storage.subscribe((event) => {
      if (event.type === 'ended') this.#wake(event.id);
    });
  }

  /** Waits like {@link untilFinished}, but also wakes when another process finishes the job, and gets the outcome of a removed job. */
  async outcome(id: string, waitMs: number, signal?: AbortSignal): Promise<WaitOutcome> {
    const deadlineMs = this.clock.monoMs() + waitMs;
    const isAnnounced = waitMs > 0 && !this.#closed && reachesOtherProcesses(this.storage) && ID_PATTERN.test(id);
    if (isAnnounced) this.#waits.add(id);
    try {
      let seen: JobRecord | null = null;
      const record = await this.untilFinished(id, waitMs, signal, (read) => (seen = read));
      let job = RemovedJobs.of(this.storage).recall(id, record);
      if (job === undefined && isAnnounced && this.#mayBeKept(id, record, seen)) job = await this.#askWorkers(id, seen, deadlineMs, signal);
      return { record, job: job ?? (record && toJob(record)) };
    } finally {
      if (isAnnounced) this.#waits.remove(id);
    }
  }

  /** Resolves with the job when it finishes, or earlier on a timeout, an abort or `close`. Resolves with null if it does not exist. */
  async untilFinished(id: string, waitMs: number, signal?: AbortSignal, onRead?: (job: JobRecord) => void): Promise<JobRecord | null> {
    const startMs = this.clock.monoMs();
    const mustStop = (): boolean => this.clock.monoMs() - startMs >= waitMs || this.#closed || signal?.aborted === true;
    let job: JobRecord | null = null;
    const step: PollStep = async () => {
      job = await this.#readPatiently(id, mustStop);
      if (job !== null) onRead?.(job);
      if (job === null || FINISHED.includes(job.state) || mustStop()) return null;
      const waitedMs = this.clock.monoMs() - startMs;
      return Math.min(waitMs - waitedMs, this.storage.capabilities.shared ? pollMs(waitedMs) : Infinity);
    };
    await this.#pollAlive(id, step, signal);
    return job;
  }

  /** Polls until `check` resolves with true, or resolves with false after `waitMs`. `check` must throw after an abort and after `close`. */
  async until(check: () => Promise<boolean>, waitMs: number, signal?: AbortSignal): Promise<boolean> {
    const startMs = this.clock.monoMs();
    let isMet = false;
    const step: PollStep = async () => {
      isMet = await check();
      const waitedMs = this.clock.monoMs() - startMs;
      return isMet || waitedMs >= waitMs ? null : Math.min(waitMs - waitedMs, pollMs(waitedMs));
    };
    await this.#pollAlive(NO_JOB, step, signal);
    return isMet;
  }

  async #pollAlive(id: string, step: PollStep, signal?: AbortSignal): Promise<void> {
    // The clock's timers do not keep the process alive, so a process without workers would exit during the wait.
    const keepsAlive = setInterval(() => undefined, MAX_TIMER_MS);
    try {
      await this.poll(id, step, signal);
    } finally {
      clearInterval(keepsAlive);
    }
  }

  /** Calls `step` now, and again after each delay that it returns. It is called early when the job finishes, on an abort and on `close`. */
  async poll(id: string, step: PollStep, signal?: AbortSignal, clock: Clock = this.clock): Promise<void> {
    for (;;) {
      let wake!: () => void;
      const woken = new Promise<void>((resolve) => (wake = resolve));
      // Subscribe before reading, so that no event is missed in between.
      const sleepers = this.#sleepers.get(id) ?? new Set();
      this.#sleepers.set(id, sleepers.add(wake));
      signal?.addEventListener('abort', wake);
      try {
        const delayMs = await step();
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

  close(): void {
    this.#closed = true;
    this.#unsubscribe();
    this.#waits.stop();
    for (const id of this.#sleepers.keys()) this.#wake(id);
  }

  /** Without a read of the job, an outcome could belong to an earlier job with the same id. A generated id is never used again. */
  #mayBeKept(id: string, record: JobRecord | null, seen: JobRecord | null): boolean {
    if (!this.storage.capabilities.records) return false;
    if (record === null) return seen !== null || this.generatedIds.has(id);
    return record.emptied === true && this.clock.wallMs() - record.finishedAt! < KEEP_MS;
  }

  /** A worker that knew of the wait has already shared the outcome. Any other does so when it receives the announcement. */
  async #askWorkers(id: string, seen: JobRecord | null, deadlineMs: number, signal?: AbortSignal): Promise<Job | undefined> {
    const endMs = Math.min(deadlineMs, this.clock.monoMs() + ASK_WORKERS_MS);
    let job: Job | undefined;
    let askedAtMs = -Infinity;
    const step: PollStep = async () => {
      job = await keptOutcome(this.storage, id, seen).catch(() => undefined);
      const nowMs = this.clock.monoMs();
      if (job !== undefined || nowMs >= endMs || this.#closed || signal?.aborted || !receivesBroadcasts(this.storage)) return null;
      // Each answer causes a read, so asking after every read would loop if a worker cannot share its outcome.
      if (nowMs - askedAtMs >= ASK_WORKERS_MS / 4) {
        askedAtMs = nowMs;
        void this.#waits.announce(id);
      }
      return Math.min(endMs - nowMs, ASK_WORKERS_MS / 4);
    };
    await this.#pollAlive(id, step, signal);
    return job;
  }

  /** Reads again while the storage is slow and the wait has time left. */
  async #readPatiently(id: string, mustStop: () => boolean): Promise<JobRecord | null> {
    for (;;) {
      try {
        return await this.#read(id);
      } catch (error) {
        if (!hasCode(error, 'storage_slow') || mustStop()) throw error;
      }
    }
  }

  /**
   * On a shared storage, concurrent waits for a job share one read. A local storage is not polled, so a wait that joined an earlier read
   * could miss the event that arrived in between.
   */
  #read(id: string): Promise<JobRecord | null> {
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

  #wake(id: string): void {
    // A read that is in flight may be older than the event.
    this.#reads.delete(id);
    for (const wake of this.#sleepers.get(id) ?? []) wake();
  }
}

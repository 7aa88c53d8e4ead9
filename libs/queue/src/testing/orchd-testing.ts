import { LIMITS, type JobCounts, type JobPage } from '@orchd/storage';
import type { ManualClock } from '@orchd/storage/testing';
import type { Job } from '../job/job.js';
import type { QueueService } from '../queue.service.js';
import { nextTurn } from '../real-timers.js';
import type { WatchedStorage } from './watched-storage.js';

const FINAL: readonly string[] = ['done', 'dead', 'cancelled'];
/** A worker claims a due job within a few turns of the event loop, so this many turns mean that none will. */
const PATIENCE_TURNS = 1000;
/** A parent without a timeout is due 100 years after it started to wait. The clock never advances to such a time. */
const NO_TIMEOUT_MS = LIMITS.durationMs / 2;

/**
 * Runs a test's jobs to completion without waiting in real time. The queue, the workers and the storage all use `clock`, which moves only
 * when the test or one of these methods advances it. The methods advance it only while no handler is running, so none is mistaken for hung.
 */
export class OrchdTesting {
  constructor(
    readonly clock: ManualClock,
    private readonly storage: WatchedStorage,
    private readonly queue: QueueService,
  ) {}

  /**
   * Resolves with the job counts when no job is ready, due or running. Rejects if no worker takes a ready job.
   *
   * @param options.delayed also advances the clock past delays, backoffs, sleeps and the timeouts of parents
   */
  async drain({ delayed = false } = {}): Promise<JobCounts> {
    return this.#runUntil<JobCounts>('a job', async (counts) => {
      if (counts.active > 0 || counts.ready > 0) return { dueAt: 0 };
      const dueAt = await this.#nextDueAt();
      return dueAt <= this.clock.wallMs() || (delayed && dueAt < Infinity) ? { dueAt } : { result: counts };
    });
  }

  /**
   * Resolves with the job when it is done, dead or cancelled. It advances the clock past the job's delays, backoffs and sleeps, and past those
   * of other jobs while it waits for its children or its group. Rejects if the job does not exist or no worker takes it.
   */
  async waitFor<P = unknown>(jobId: string): Promise<Job<P>> {
    return this.#runUntil<Job<P>>(`job ${jobId}`, async (counts) => {
      const job = await this.queue.get<P>(jobId);
      if (job === null) throw new Error(`job ${jobId} does not exist`);
      if (FINAL.includes(job.state)) return { result: job };
      if (counts.active > 0 || counts.ready > 0 || job.state !== 'delayed') return { dueAt: 0 };
      return { dueAt: job.waitsFor === undefined ? job.runAt : await this.#nextDueAt() };
    });
  }

  /** Lets the workers run until `check` returns a result. Otherwise `check` returns the time to which the clock may advance. */
  async #runUntil<T>(subject: string, check: (counts: JobCounts) => Promise<{ result: T } | { dueAt: number }>): Promise<T> {
    // This lets pending work, such as the first job of a schedule, reach the queue.
    await nextTurn();
    for (let idleTurns = 0; idleTurns <= PATIENCE_TURNS; idleTurns++) {
      const { changes } = this.storage;
      const change = this.storage.change();
      const counts = await this.storage.counts();
      const next = await check(counts);
      if ('result' in next) return next.result;
      const aheadMs = next.dueAt === Infinity || this.storage.changes !== changes ? 0 : Math.ceil(next.dueAt - this.clock.wallMs());
      if (aheadMs > 0) this.clock.advance(aheadMs);
      await (counts.active > 0 ? change : nextTurn());
      if (aheadMs > 0 || this.storage.changes !== changes) idleTurns = 0;
    }
    throw new Error(`no worker takes ${subject}. Check that the application is initialized, and that the queue is served and not paused`);
  }

  /** The earliest time at which the clock alone makes a job ready, or Infinity if there is none. */
  async #nextDueAt(): Promise<number> {
    const never = this.clock.wallMs() + NO_TIMEOUT_MS;
    let dueAt = Infinity;
    for (let cursor: string | undefined; ;) {
      const page: JobPage = await this.storage.list({ state: 'delayed', limit: 1000, cursor });
      for (const { runAt, waitsFor } of page.jobs) {
        if (waitsFor === undefined || (waitsFor === 'children' && runAt < never)) dueAt = Math.min(dueAt, runAt);
      }
      if (page.nextCursor === null) return dueAt;
      cursor = page.nextCursor;
    }
  }
}

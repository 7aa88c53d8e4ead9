import { CommandBatcher } from './command-batcher.js';
import { enqueueAll, enqueueOne, isNew, rowsOn, type EnqueueCall, type EnqueueReply } from './enqueue-calls.js';
import { BRIEF_WAIT, type LockWaits } from './lock-waits.js';
import type { Run } from './postgres-connections.js';
import { isLocked } from './server-errors.js';

/** A larger INSERT would be only slightly cheaper per job, and would delay the first callers. */
const JOBS_PER_STATEMENT = 1000;
/** Large payloads count as several jobs, which keeps a statement below the maximum string length. */
const CHARACTERS_PER_JOB = 16_384;
/** The `lock_timeout` for jobs that cannot conflict with another transaction. */
const NO_LIMIT = '0';

/** Enqueues jobs on the storage's own connections. Concurrent calls share a statement when possible. */
export class Enqueuer {
  /** Batches calls whose jobs have no id or key of their own, and so cannot conflict. */
  readonly #newJobs = this.#batcher(NO_LIMIT);
  /** Batches calls that have a single job with an id or a key. */
  readonly #namedJobs = this.#batcher(BRIEF_WAIT);

  constructor(
    private readonly run: Run,
    private readonly locks: LockWaits,
  ) {}

  async enqueue(call: EnqueueCall): Promise<EnqueueReply> {
    if (isNew(call)) return this.#newJobs.push(call);
    try {
      if (call.length === 1) return await this.#namedJobs.push(call);
    } catch (error) {
      // An open transaction holds a key of one call in the batch. Each call continues on its own, so that the next batch is not delayed.
      if (!isLocked(error)) throw error;
    }
    return this.locks.run((lockTimeout) => enqueueOne(rowsOn(this.run, lockTimeout), call));
  }

  async idle(): Promise<void> {
    await Promise.all([this.#newJobs.idle(), this.#namedJobs.idle()]);
  }

  #batcher(lockTimeout: string): CommandBatcher<EnqueueCall, EnqueueReply> {
    return new CommandBatcher({
      send: (calls) => enqueueAll(rowsOn(this.run, lockTimeout), calls),
      weigh: (jobs) => jobs.reduce((sum, { payload }) => sum + 1 + Math.floor(payload.length / CHARACTERS_PER_JOB), 0),
      limit: JOBS_PER_STATEMENT,
    });
  }
}

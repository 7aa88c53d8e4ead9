import { CommandBatcher } from './command-batcher.js';
import { enqueueAll, enqueueOne, isNew, rowsOn, type EnqueueCall, type EnqueueReply } from './enqueue-calls.js';
import { BRIEF_WAIT, type LockWaits } from './lock-waits.js';
import type { Run } from './postgres-connections.js';
import { isLocked } from './server-errors.js';

/** Jobs in one INSERT: enough to be cheap, few enough not to keep the first ones waiting. */
const LIMIT = 1000;
/** So many characters of a payload count as another job, which keeps a statement of large ones within what a string can hold. */
const CHARACTERS_OF_A_JOB = 16_384;
/** `lock_timeout` for jobs that no other transaction can have. */
const NO_LIMIT = '0';

/** Enqueues on the storage's own connections: calls share a statement where they can. */
export class Enqueuer {
  /** New jobs, of any number of calls: nothing of them can be in use. */
  readonly #newJobs = this.#batcher(NO_LIMIT);
  /** Calls of one job with an id or a key. */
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
      // An open transaction holds a key of one of the calls. Each goes on alone, and the next batch does not wait for them.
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
      weigh: (jobs) => jobs.reduce((sum, { payload }) => sum + 1 + Math.floor(payload.length / CHARACTERS_OF_A_JOB), 0),
      limit: LIMIT,
    });
  }
}

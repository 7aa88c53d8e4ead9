import { LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { declaredRunOf, parseRunId } from '@orchd/storage/internal';
import { inWords, type Log } from '../logging/log.js';

const KIND = 'cancelled-run';
/** A record outlives its run by this long, because the clock of a worker may be behind. */
const MARGIN_MS = 3_600_000;

/**
 * Records the cancelled runs of declared schedules, because a cancelled job can be pruned before its time and would be enqueued again.
 * A run is recognized by its ID, so the process that cancels it does not need the handler.
 */
export class CancelledRuns {
  constructor(
    private readonly storage: StorageAdapter,
    private readonly log: Pick<Log, 'warn'>,
  ) {}

  async add(job: JobRecord): Promise<void> {
    const aheadMs = timeAhead(job);
    if (aheadMs > 0) await this.#change(job.id, String(job.createdAt), Math.min(aheadMs + MARGIN_MS, LIMITS.durationMs));
  }

  /** @param job saves the storage call for a run that is in the past */
  async remove(id: string, job?: JobRecord): Promise<void> {
    if (job ? timeAhead(job) > 0 : parseRunId(id)) await this.#change(id, null);
  }

  /** Resolves with the `createdAt` of the job that was cancelled, or with null if the run is not cancelled. */
  async find(id: string): Promise<number | null> {
    const [record] = await this.storage.listRecords(KIND, { prefix: id, limit: 1 });
    return record?.name === id ? Number(record.text) : null;
  }

  /** The job has already been cancelled or deleted, so a failure must not make that call reject. */
  async #change(name: string, text: string | null, ttlMs?: number): Promise<void> {
    try {
      await this.storage.changeRecord({ kind: KIND, name, text, ttlMs, durable: true });
    } catch (error) {
      const effect = text === null ? 'stays skipped if it was cancelled' : 'may be enqueued again once its cancelled job is pruned';
      this.log.warn(`the run ${name} ${effect}: ${inWords(error)}`);
    }
  }
}

/** How long before its run the job last changed, by the storage's clock. It is 0 for a job of no declared schedule. */
function timeAhead({ id, type, createdAt, startedAt, finishedAt }: JobRecord): number {
  const run = declaredRunOf({ id, type });
  return run ? Math.ceil(run.at - (finishedAt ?? startedAt ?? createdAt)) : 0;
}

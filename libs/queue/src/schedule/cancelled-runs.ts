import { LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { declaredRunOf, parseRunId } from '@orchd/storage/internal';
import { inWords, type Log } from '../logging/log.js';

const KIND = 'cancelled-run';
/** A record outlives its run by this long, because the clock of a worker may be behind. */
const MARGIN_MS = 3_600_000;

/**
 * Records the runs of declared schedules that were cancelled or brought forward, because such a job can be pruned before its time and would
 * be enqueued again. A run is recognized by its ID, so the process that cancels it does not need the handler.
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

  /** A run that is moved back loses its record, which would prevent a deploy from replacing its job. */
  async afterMove(job: JobRecord): Promise<void> {
    const run = declaredRunOf(job);
    if (run) await (job.runAt < run.at ? this.add(job) : this.removeUnlessStarted(job));
  }

  /** A retry that keeps the time of a cancelled run returns the run to its schedule. `job` can be from before or after the retry. */
  async afterRetry(job: JobRecord): Promise<void> {
    const run = declaredRunOf(job);
    if (run && job.startedAt === null && job.runAt >= run.at) await this.remove(job.id, job);
  }

  async removeUnlessStarted(job: JobRecord): Promise<void> {
    if (job.starts === 0) await this.remove(job.id, job);
  }

  /** @param job saves the storage call for a run that is in the past */
  async remove(id: string, job?: JobRecord): Promise<void> {
    if (job ? timeAhead(job) > 0 : parseRunId(id)) await this.#change(id, null);
  }

  /** Resolves with the `createdAt` of the recorded job, or with null if the run has no record. */
  async find(id: string): Promise<number | null> {
    const [record] = await this.storage.listRecords(KIND, { prefix: id, limit: 1 });
    return record?.name === id ? Number(record.text) : null;
  }

  /** The job has already been changed, so a failure must not make that call reject. */
  async #change(name: string, text: string | null, ttlMs?: number): Promise<void> {
    try {
      await this.storage.changeRecord({ kind: KIND, name, text, ttlMs, durable: true });
    } catch (error) {
      const effect = text === null ? 'stays skipped if it was cancelled' : 'may be enqueued again once its job is pruned';
      this.log.warn(`the run ${name} ${effect}: ${inWords(error)}`);
    }
  }
}

/** Lists the recorded runs of the schedule `type:name`. */
export async function cancelledRunIds(storage: StorageAdapter, schedule: string): Promise<string[]> {
  const records = await storage.listRecords(KIND, { prefix: `${schedule}:` });
  return records.map(({ name }) => name).filter((id) => parseRunId(id)?.schedule === schedule);
}

/** How long before its run the job last changed, by the storage's clock. It is 0 for a job of no declared schedule. */
function timeAhead({ id, type, createdAt, startedAt, finishedAt }: JobRecord): number {
  const run = declaredRunOf({ id, type });
  return run ? Math.ceil(run.at - (finishedAt ?? startedAt ?? createdAt)) : 0;
}

import {
  OrchdError,
  type CheckedJob,
  type EnqueueOutcome,
  type ImportOutcome,
  type MovedJob,
  type StorageFigures,
} from '../contract/index.js';
import { outcomesOf, type EnqueuePlan, type JobEntry, type JobTable, type Now } from '../job-table/index.js';
import type { Journal, WriteReceipt } from './journal.js';

export interface EnqueuerOptions {
  readonly table: JobTable;
  readonly journal: Journal;
  readonly maxMemoryBytes: number;
  readonly now: () => Now;
  /** Runs the table's reconciler and appends its events. */
  readonly reconcile: () => void;
  /** Called when new jobs are durable and in the table. */
  readonly onInserted: () => void;
  /** Resolves with the result once everything appended so far is durable. */
  readonly whenDurable: <T>(result: T) => Promise<T>;
}

/** A call that is waiting for another call's jobs to be written. */
interface Follower {
  retry(): void;
  reject(error: unknown): void;
}

type Writes = Pick<EnqueuePlan, 'fresh' | 'replacements'>;

/** Writes new jobs to the journal and inserts them into the table once they are durable (R14), within the memory limit. */
export class LocalEnqueuer {
  /** The jobs with keys that are being written. The jobs of one call share their list of followers. */
  readonly #writing = new Map<JobEntry, Follower[]>();
  #deletedEarly = 0;

  constructor(private readonly options: EnqueuerOptions) {}

  get figures(): StorageFigures {
    const { table, maxMemoryBytes } = this.options;
    return { memoryUsedRatio: (table.jobs.memoryBytes - table.jobs.finishedBytes) / maxMemoryBytes, deletedEarly: this.#deletedEarly };
  }

  /**
   * If the call repeats a job that is still being written, it waits for that write and fails if the write fails (R11). Otherwise it runs again
   * before any claim can take the job, so a burst of requests for one unique key creates one job.
   */
  enqueue(jobs: readonly CheckedJob[], now: Now): Promise<EnqueueOutcome[]> {
    const { table } = this.options;
    const plan = table.prepare(jobs, now);
    const pending = plan.fresh.length === plan.entries.length ? undefined : plan.entries.find((entry) => this.#writing.has(entry));
    if (pending === undefined) {
      this.#makeRoomFor(plan);
      return this.#store(plan, () => outcomesOf(plan));
    }
    table.planner.abandon(plan);
    return new Promise((resolve, reject) => {
      const run = async (): Promise<EnqueueOutcome[]> => this.enqueue(jobs, now);
      this.#writing.get(pending)!.push({ retry: () => resolve(run()), reject });
    });
  }

  import(jobs: readonly MovedJob[], epochFloor: number): Promise<ImportOutcome[]> {
    const { table, journal, now } = this.options;
    const plan = table.planner.prepareImport(jobs, now());
    if (epochFloor > table.jobs.epochFloor) {
      table.jobs.raiseEpochFloor(epochFloor);
      journal.append(table.jobs.clock(now().mono));
    }
    const afterCommit = (): void => {
      table.reconciler.skipEmptiedParents();
      table.reconciler.enforceLimits(plan.fresh, now());
    };
    return this.#store(plan, () => [...plan.outcomes], afterCommit);
  }

  /** Deletes the oldest done and cancelled jobs until the table uses no more than `memoryBytes`. */
  shrinkTo(memoryBytes = this.options.maxMemoryBytes): void {
    const { table, journal } = this.options;
    while (table.jobs.memoryBytes > memoryBytes) {
      const event = table.shrinkTo(memoryBytes);
      if (event === null) return;
      this.#deletedEarly += event.ids.length;
      journal.append(event);
    }
  }

  /** Deletes finished jobs if that makes room for this many more bytes. Otherwise throws `storage_full`. */
  makeRoom(bytes: number): void {
    const { table, maxMemoryBytes } = this.options;
    const { memoryBytes, finishedBytes } = table.jobs;
    const room = maxMemoryBytes - bytes;
    if (memoryBytes - finishedBytes <= room) return this.shrinkTo(room);
    const remedy = 'Let workers drain the queue, purge dead jobs, or raise the limit (by default a third of --max-old-space-size)';
    throw new OrchdError(
      'storage_full',
      `the jobs have reached their memory limit of ${Math.round(maxMemoryBytes / 2 ** 20)} MiB. ${remedy}`,
    );
  }

  #store<T>(plan: Writes, result: () => T, afterCommit?: () => void): Promise<T> {
    const { table, reconcile, onInserted, whenDurable } = this.options;
    const { fresh, replacements } = plan;
    if (fresh.length === 0 && !replacements?.size) return whenDurable(result());
    const receipt = this.#write(plan);
    const followers: Follower[] = [];
    for (const entry of fresh) if (entry.keys !== null) this.#writing.set(entry, followers);
    return receipt.durable().then(
      () => {
        this.#finishWriting(fresh);
        table.commit(plan);
        afterCommit?.();
        reconcile();
        const answer = result();
        for (const follower of followers) follower.retry();
        onInserted();
        return answer;
      },
      (error: unknown) => {
        this.#finishWriting(fresh);
        for (const follower of followers) follower.reject(error);
        return this.#fail(plan, error);
      },
    );
  }

  #finishWriting(entries: readonly JobEntry[]): void {
    if (this.#writing.size > 0) for (const entry of entries) this.#writing.delete(entry);
  }

  /** A replacement takes effect immediately, because its holder could otherwise start with the old payload while the new one is written. */
  #write(plan: Writes): WriteReceipt {
    const { table, journal } = this.options;
    const { fresh, replacements } = plan;
    try {
      if (replacements === undefined) return journal.appendJobs(fresh);
      const receipt = journal.appendJobs([...fresh, ...replacements.values()]);
      for (const [holder, copy] of replacements) table.jobs.replace(holder, copy);
      return receipt;
    } catch (error) {
      return this.#fail(plan, error);
    }
  }

  /** Jobs that other calls are still writing are not counted, because the journal limits their size. */
  #makeRoomFor(plan: EnqueuePlan): void {
    let bytes = 0;
    for (const { payload } of plan.fresh) bytes += payload.length;
    plan.replacements?.forEach((copy, holder) => (bytes += Math.max(0, copy.payload.length - holder.payload.length)));
    try {
      if (plan.fresh.length > 0 || bytes > 0) this.makeRoom(bytes);
    } catch (error) {
      this.#fail(plan, error);
    }
  }

  #fail(plan: Writes, error: unknown): never {
    this.options.table.planner.abandon(plan);
    // A parent may have been waiting for the children that were rejected.
    this.options.reconcile();
    throw error;
  }
}

import type { EnqueuePlan, JobEntry, JobTable } from '../job-table/index.js';

/**
 * The enqueue calls whose jobs are being written. An equal request that arrives meanwhile succeeds or fails together with the first, so
 * that no result refers to a job that was not stored (R11).
 */
export class PendingEnqueues {
  readonly #answers = new Map<JobEntry, Promise<unknown>>();

  constructor(private readonly table: JobTable) {}

  /** Calls `accept` once the earlier calls that create jobs of this plan have succeeded, or immediately if there are none. */
  follow<T>(plan: EnqueuePlan, accept: () => Promise<T>): Promise<T> {
    const { entries, fresh } = plan;
    if (entries.every(({ keys }) => keys === null)) return accept();
    const earlier = entries.flatMap((entry) => this.#answers.get(entry) ?? []);
    const reject = (error: unknown): never => {
      this.table.abandon(plan);
      throw error;
    };
    const answer = earlier.length === 0 ? accept() : Promise.all(earlier).then(accept, reject);
    const clear = () => fresh.forEach((entry) => this.#answers.delete(entry));
    for (const entry of fresh) this.#answers.set(entry, answer);
    answer.then(clear, clear);
    return answer;
  }
}

import { CommandBatcher } from '../../../batching/command-batcher.js';
import type { Run } from '../connection/postgres-connections.js';
import { messageOf } from '../connection/server-errors.js';
import { NOTIFIED, notifyWaiting, type Statement } from '../connection/statement.sql.js';
import type { Bookmarks } from '../old-snapshots/bookmarks.js';
import type { Warn } from '../postgres-options.js';

/**
 * Runs one round of `reconcile()` from the bookmark of the hints. Its commit need not be durable, because losing it also restores the hints. A
 * self-contained statement cannot have parameters, so the bookmark is part of the text.
 */
export const reconcileFrom = (bookmark: number): Statement => ({
  lane: 'worker',
  isSelfContained: true,
  text: `
WITH round AS MATERIALIZED (SELECT *, set_config('synchronous_commit', 'off', true) FROM orchd.reconcile(${bookmark})),
${notifyWaiting('round, unnest(round.queues) AS queue')}
SELECT has_more, queues, ${NOTIFIED} FROM round`,
});

/** Without an old snapshot the bookmark is 0, so the statement can be prepared. */
export const RECONCILE: Statement = { ...reconcileFrom(0), name: 'orchd_reconcile' };

/** This is enough for the largest batch. If other processes write hints even faster, the callers stop waiting and the next probe continues. */
const MAX_ROUNDS = 20;

/** Processes the hints that committed changes have left: it fills free slots, wakes waiting jobs and merges unique jobs. */
export class PostgresReconciler {
  readonly #batcher = new CommandBatcher<null, null>({
    send: async (calls) => {
      await this.#runRounds();
      return calls;
    },
    limit: Infinity,
  });
  #isFailing = false;

  constructor(
    private readonly run: Run,
    private readonly bookmarks: Bookmarks,
    private readonly onJobs: (queue: string) => void,
    private readonly warn: Warn,
  ) {}

  /**
   * Resolves when the hints that were committed before this call have been processed. Concurrent calls share their statements. It never
   * rejects, because the caller's own change is already committed, and its hint stays until a later attempt succeeds.
   */
  readonly reconcile = async (): Promise<void> => {
    await this.#batcher.push(null);
  };

  idle(): Promise<void> {
    return this.#batcher.idle();
  }

  async #runRounds(): Promise<void> {
    try {
      for (let round = 0; round < MAX_ROUNDS; round++) {
        const { hint } = this.bookmarks.latest;
        const [row] = await this.run<{ has_more: boolean; queues: string[] }>(hint === 0 ? RECONCILE : reconcileFrom(hint));
        for (const queue of row!.queues) this.onJobs(queue);
        if (!row!.has_more) break;
      }
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) this.warn('jobs that wait for a group, a key or children cannot be released', { reason: messageOf(error) });
      this.#isFailing = true;
    }
  }
}

export type Reconcile = PostgresReconciler['reconcile'];

import type { PrunePolicy } from '../contract/storage-types.js';

/** The name of the rule for all queues that have no limits of their own. No queue has this name. */
export const OTHER_QUEUES = '';

/** The limits of one queue, or those that all other queues share. */
export interface RetentionRule extends Required<Omit<PrunePolicy, 'queues'>> {
  readonly queue: string;
}

/** Splits a policy into rules that cover each job exactly once (R16). The rule for the other queues is first, and the rest are sorted. */
export function retentionRules(policy: PrunePolicy): RetentionRule[] {
  return Object.entries({ ...policy.queues, [OTHER_QUEUES]: policy })
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([queue, { keepFinishedMs, keepFinished, keepDeadMs, keepDead = 0 }]) => {
      return { queue, keepFinishedMs, keepFinished, keepDeadMs, keepDead };
    });
}

/** Returns the limits in the order in which the Lua script and the SQL statements take them. */
export function limitsOf({ keepFinishedMs, keepFinished, keepDeadMs, keepDead }: RetentionRule): number[] {
  return [keepFinishedMs, keepFinished, keepDeadMs, keepDead];
}

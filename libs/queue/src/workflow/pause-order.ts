// Which branch of a handler continues when all of them are blocked (ADR 0026). The choice never depends on timing.
import type { Call } from './pending-calls.js';

/**
 * What a branch can wait for, most urgent first. A final failure comes after the backoffs, so that the handler cannot undo the work of a step
 * that may still succeed.
 */
const RANKS = ['stop', 'backoff', 'failure', 'held', 'wait'] as const;

/** The call that continues, `released` if the job has left its worker, or `undecided` if the round has to be repeated. */
export type Answer = Call | 'released' | 'undecided';

export interface Pause {
  readonly call: Call;
  readonly rank: (typeof RANKS)[number];
  /** Within a rank, the lowest number goes first. It defaults to the number of the call. */
  readonly order?: number;
  /** The first pause of a round answers for all of its calls. No step and no other pause runs in the meantime. */
  readonly ask: (round: readonly Call[]) => Promise<Answer>;
}

/**
 * Returns the pauses that are served next: either several waits in the order of their calls, or one pause of another rank.
 *
 * The reaction to a failure goes before the branches that were already blocked. If it is a `catch` block around them, the handler therefore
 * finishes without resuming them. Only a wait for a signal gives way, because one of those branches may have to cause the signal.
 */
export function nextRound(pauses: readonly Pause[]): Pause[] {
  const all = pauses.toSorted((a, b) => RANKS.indexOf(a.rank) - RANKS.indexOf(b.rank) || orderOf(a) - orderOf(b));
  const latest = Math.max(...all.map(({ call }) => call.after.failures));
  const reactions = all.filter(({ call }) => call.after.failures === latest);
  const isUrgent = all[0]!.rank === 'stop' || all[0]!.rank === 'backoff';
  const round = isUrgent || reactions[0]!.call.kind === 'signal' ? all : reactions;
  return round[0]!.rank === 'wait' ? round : [round[0]!];
}

function orderOf({ order, call }: Pause): number {
  return order ?? call.number;
}

// Which branch of a handler continues when all of them are blocked (ADR 0026). The choice never depends on timing.
import type { StepKind } from '../saved/step-format.js';

/** A call of a step or a wait. */
export interface Call {
  readonly kind: StepKind;
  readonly name: string;
  /** Its position among the calls of this delivery. */
  readonly number: number;
  /** How many steps enclose it. */
  readonly depth: number;
  /** How many failures the handler had received when it made the call. */
  readonly failuresBefore: number;
}

/**
 * What a branch can wait for, most urgent first. A final failure comes after the backoffs, so that the handler cannot undo the work of a step
 * that may still succeed.
 */
const RANKS = ['stop', 'backoff', 'failure', 'wait'] as const;

export interface Pause {
  readonly call: Call;
  readonly rank: (typeof RANKS)[number];
  /** Within a rank, the lowest number goes first. It defaults to the number of the call. */
  readonly order?: number;
  /** Resolves with whether the job is now waiting. No step and no other pause runs in the meantime. */
  readonly ask: () => Promise<boolean>;
}

/**
 * The reaction to a failure goes before the branches that were already blocked. If it is a `catch` block around them, the handler therefore
 * finishes without resuming them. Only a wait for a signal gives way, because one of those branches may have to cause the signal.
 */
export function nextPause(pauses: readonly Pause[]): Pause {
  const first = firstOf(pauses);
  if (first.rank === 'stop' || first.rank === 'backoff') return first;
  const latest = Math.max(...pauses.map(({ call }) => call.failuresBefore));
  const reaction = firstOf(pauses.filter(({ call }) => call.failuresBefore === latest));
  return reaction.call.kind === 'signal' ? first : reaction;
}

function firstOf(pauses: readonly Pause[]): Pause {
  const orderOf = ({ order, call }: Pause): number => order ?? call.number;
  const isBefore = (a: Pause, b: Pause): boolean =>
    a.rank === b.rank ? orderOf(a) < orderOf(b) : RANKS.indexOf(a.rank) < RANKS.indexOf(b.rank);
  return pauses.reduce((first, pause) => (isBefore(pause, first) ? pause : first));
}

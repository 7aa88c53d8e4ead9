// A workflow that starts during an outage, and what the operator does about it: how both are generated, printed and made smaller.
import type { SeededRandom } from '../harness/seeded-random.js';
import { generate, print, smaller, statementsOf, type Block, type Program } from '../workflows/program.js';

const RETRIES = ['retry', 'retryFrom', 'bulkRetry'] as const;
const OTHERS = ['retryChildren', 'runChildren', 'signal', 'cancel', 'cancelTree', 'cancelDead', 'startOver'] as const;

export interface Action {
  readonly kind: 'enqueue' | 'endOutage' | (typeof RETRIES | typeof OTHERS)[number];
  /** The call that `retryFrom` starts from. */
  readonly from?: string;
  /** Whether the next action follows before a sleep or a backoff has finished. */
  readonly isHasty?: boolean;
}

export interface Scenario extends Program {
  readonly actions: readonly Action[];
  readonly hasOnCancel?: boolean;
  /** Whether the clean-up has an earlier step, and reports the failure of its main step in a third one. */
  readonly hasUndoAlert?: boolean;
  /** Whether enough jobs of the same type succeed to make one death rare. */
  readonly hasHealthyJobs?: boolean;
  /** Whether the metrics are read after the last action. They are cached, so a second scrape would depend on real time. */
  readonly isScraped?: boolean;
}

const FLAGS = ['hasAttempts', 'hasOnCancel', 'hasUndoAlert', 'hasHealthyJobs', 'isScraped'] as const;

const FAILING: Block = [
  { id: 'first', kind: 'fanOut', rows: 1 },
  { id: 'first', kind: 'children', mode: 'broken', read: 'results' },
  { id: 'first', kind: 'children', mode: 'broken', read: 'states' },
];

function withAlert(work: Block, exit: 'rethrow' | 'continue'): Block {
  return [{ id: 'all', kind: 'try', blocks: [work, [{ id: 'alert', kind: 'step', mode: 'ok' }]], exit }];
}

export function generateScenario(random: SeededRandom): Scenario {
  const chance = (share: number): boolean => random.next() < share;
  const program = generate(random, chance(0.15) ? 'cancelOnFailure' : undefined, { fanOuts: true });
  // Retries differ most after a handler has acted on a failure, so many programs fail early, and many report their failure in a step.
  const work = chance(0.3) ? [random.pick(FAILING), ...program.body] : program.body;
  const body = chance(0.4) ? withAlert(work, random.pick(['rethrow', 'rethrow', 'continue'] as const)) : work;
  const calls = statementsOf(body).flatMap(({ id, kind }) => (['step', 'children', 'fanOut'].includes(kind) ? id : []));
  const action = (kind: Action['kind']): Action => ({
    kind,
    from: kind === 'retryFrom' ? random.pick([...calls, 'undo']) : undefined,
    isHasty: chance(0.15),
  });
  const some = (low: number, high: number): Action[] =>
    Array.from({ length: random.between(low, high) }, () => action(random.pick(chance(0.5) ? RETRIES : OTHERS)));
  const actions = [action('enqueue'), ...some(0, 2), action('endOutage'), ...some(1, 4)];
  const isScraped = chance(0.2);
  return {
    ...program,
    body,
    // Alerts matter most before the repair.
    actions: isScraped ? actions.slice(0, random.between(1, actions.length)) : actions,
    hasAttempts: chance(0.6),
    hasOnCancel: chance(0.4),
    hasUndoAlert: chance(0.5),
    hasHealthyJobs: isScraped && chance(0.6),
    isScraped,
  };
}

/** Yields the scenarios that are one simplification away. */
export function* smallerScenarios(scenario: Scenario): Generator<Scenario> {
  const { actions, body, undo } = scenario;
  for (const flag of FLAGS.toReversed()) if (scenario[flag]) yield { ...scenario, [flag]: false };
  if (undo) yield { ...scenario, undo: undefined };
  for (let i = actions.length - 1; i > 0; i--) yield { ...scenario, actions: actions.toSpliced(i, 1) };
  for (const less of smaller(body)) yield { ...scenario, body: less };
}

export function printScenario(scenario: Scenario): string {
  const options = [...FLAGS.filter((flag) => scenario[flag]), ...(scenario.undo ? [scenario.undo] : [])];
  const actions = scenario.actions.map(({ kind, from, isHasty }) => [kind, from, isHasty && '(hasty)'].filter(Boolean).join(' '));
  return `handler: ${print(scenario.body)}\noptions: ${options.join(', ') || 'none'}\nactions: ${actions.join(', ')}`;
}

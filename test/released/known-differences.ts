// How this version behaves differently from the last release. Only the correction of a wrong result may be added.
import { COMBINATORS, has, statementsOf, type Block, type Statement } from '../workflows/program.js';
import type { Difference } from './comparison.js';
import type { Scenario } from './scenario.js';

interface KnownDifference {
  readonly reason: string;
  /** A test checks that this scenario shows the difference, and no other. */
  readonly example: Scenario;
  /** `all` has every difference of the scenario, in the order of the actions. */
  readonly covers: (difference: Difference, scenario: Scenario, all: readonly Difference[]) => boolean;
}

/** Whether a call of this kind can be pending together with others. */
function isConcurrent(body: Block, kinds: readonly Statement['kind'][]): boolean {
  return statementsOf(body).some((statement) => has([statement], kinds) && [...COMBINATORS, 'limited'].includes(statement.kind));
}

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  {
    reason: 'a bulk retry skips the child of a parent without the option steps that has acted on its failure',
    example: {
      body: [
        { id: 'ship', kind: 'children', mode: 'broken', read: 'states' },
        { id: 'refund', kind: 'step', mode: 'ok' },
      ],
      hasAttempts: false,
      actions: [{ kind: 'enqueue' }, { kind: 'endOutage' }, { kind: 'bulkRetry' }],
    },
    // The skipped child changes everything that follows.
    covers: (difference, { hasAttempts }, all) => {
      const first = all.findIndex(({ action, path }) => action === 'bulkRetry' && path.join('.') === 'answer.count');
      const skipsMore = ({ path, before, after }: Difference): boolean =>
        path.join('.') === 'answer.skipped' && Number(after) > Number(before);
      return !hasAttempts && first >= 0 && all.slice(first, first + 2).some(skipsMore) && all.indexOf(difference) >= first;
    },
  },
  {
    reason: 'a sleep together with a wait for a signal makes the job dead',
    example: {
      body: [{ id: 'both', kind: 'race', blocks: [[{ id: 'paid', kind: 'signal', mode: 'never' }], [{ id: 'limit', kind: 'sleep' }]] }],
      hasAttempts: false,
      actions: [{ kind: 'enqueue' }],
    },
    covers: (_, { body }) => has(body, ['signal']) && has(body, ['sleep', 'once']) && isConcurrent(body, ['signal', 'sleep']),
  },
  {
    reason: 'a failure waits for the steps next to it, which are not repeated',
    example: {
      body: [
        {
          id: 'all',
          kind: 'try',
          exit: 'rethrow',
          blocks: [
            [
              {
                id: 'n1',
                kind: 'all',
                blocks: [
                  [{ id: 'n2', kind: 'step', mode: 'flaky' }],
                  [{ id: 'n9', kind: 'step', mode: 'ok' }],
                  [
                    {
                      id: 'n12',
                      kind: 'try',
                      exit: 'continue',
                      blocks: [[{ id: 'n13', kind: 'step', mode: 'broken' }], [{ id: 'n14', kind: 'step', mode: 'ok' }]],
                    },
                  ],
                ],
              },
            ],
            [{ id: 'alert', kind: 'step', mode: 'ok' }],
          ],
        },
      ],
      hasAttempts: false,
      actions: [{ kind: 'enqueue' }],
    },
    // The failure of a step with attempts has always waited.
    covers: (_, { body, hasAttempts }) =>
      isConcurrent(body, ['step']) && (!hasAttempts || has(body, ['read', 'check', 'children', 'fanOut'])),
  },
];

// How this version behaves differently from the last release. Only the correction of a wrong result may be added.
import type { Difference } from './comparison.js';
import type { Scenario } from './scenario.js';

interface KnownDifference {
  readonly reason: string;
  /** A test checks that this scenario shows the difference, and no other. */
  readonly example: Scenario;
  /** `all` has every difference of the scenario, in the order of the actions. */
  readonly covers: (difference: Difference, scenario: Scenario, all: readonly Difference[]) => boolean;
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
];

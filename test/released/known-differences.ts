// How each version behaves differently from the release before it. Only the correction of a wrong result may be added.
import type { Release } from '../harness/releases.js';
import { has } from '../workflows/program.js';
import type { Difference } from './comparison.js';
import { withAlert, type Action, type Scenario } from './scenario.js';

interface KnownDifference {
  /** The last release with the old behaviour. The entry excuses nothing in a comparison with any other release. */
  readonly until: Release;
  readonly reason: string;
  /** A test checks that this scenario shows the difference, and no other. */
  readonly example: Scenario;
  readonly covers: (difference: Difference, scenario: Scenario) => boolean;
}

const actions = (...kinds: Action['kind'][]): Action[] => kinds.map((kind) => ({ kind }));

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  {
    until: '0.6.0',
    reason: 'A fan-out fails like a step, and a plain retry replays its caught failure, because the catch block may have undone work.',
    example: {
      body: withAlert([{ id: 'mails', kind: 'fanOut', rows: 0 }], 'rethrow'),
      hasAttempts: true,
      actions: actions('enqueue', 'endOutage', 'retry'),
    },
    covers: ({ path }, { body, hasAttempts }) => path[0] === 'jobs' && hasAttempts && has(body, ['fanOut']),
  },
  {
    until: '0.6.0',
    reason: 'A bulk retry repeats the failed children of a parent without the option `steps`, as it did in 0.5.0.',
    example: {
      body: withAlert([{ id: 'mails', kind: 'children', mode: 'broken', read: 'results' }], 'continue'),
      hasAttempts: false,
      actions: actions('enqueue', 'endOutage', 'bulkRetry'),
    },
    covers: ({ action }, { body, hasAttempts }) => action === 'bulkRetry' && !hasAttempts && has(body, ['children']),
  },
  {
    until: '0.6.0',
    reason: 'orchd_expected_deaths silences OrchdJobsDie for rare discards, so that bounced mails alert nobody.',
    example: {
      body: [{ id: 'bounce', kind: 'check', mode: 'discard' }],
      hasAttempts: false,
      hasHealthyJobs: true,
      isScraped: true,
      actions: actions('enqueue'),
    },
    covers: ({ path, before }) => path[1]?.startsWith('orchd_expected_deaths') === true && before === undefined,
  },
  {
    until: '0.7.0',
    reason: 'Only a deliberate discard is an expected death, so a failed step no longer silences OrchdJobsDie.',
    example: {
      body: [{ id: 'ship', kind: 'step', mode: 'broken' }],
      hasAttempts: true,
      hasHealthyJobs: true,
      isScraped: true,
      actions: actions('enqueue'),
    },
    covers: ({ path, after }) => path[1]?.startsWith('orchd_expected_deaths') === true && after === undefined,
  },
];

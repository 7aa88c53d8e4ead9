import { expect, it } from '@jest/globals';
import { findProblems, type Facts, type Problem } from '../problems/index.js';
import { withRecoveries } from './recoveries.js';
import type { ErrorGroupDto, FailingTypeDto } from './stats.dto.js';

const NOW = 1_900_000_000_000;
const FIXED_AT = NOW - 120_000;
const MAIL = { queue: 'default', type: 'mail', error: '503' };
const FAILING: FailingTypeDto = { ...MAIL, jobs: 200, runs: 260, failed: 200, since: NOW - 240_000 };
const DEAD = { ...MAIL, jobs: 50, last_hour: 50, first_at: NOW - 240_000, last_at: FIXED_AT - 1 } as ErrorGroupDto;

interface Situation {
  readonly done?: number;
  readonly failing?: FailingTypeDto[];
  readonly dead?: ErrorGroupDto[];
  readonly paused?: boolean;
}

function problems({ done = 10, failing = [FAILING], dead = [], paused = false }: Situation): Problem[] {
  const recent = [{ ...MAIL, runs: 260, failed: 200, doneInHour: done, streak: { done, since: FIXED_AT } }];
  const errors = { errors: withRecoveries(dead, recent), failing: withRecoveries(failing, recent) };
  const queues = [{ queue: 'default', paused, ready: 0, oldest_at: null }];
  return findProblems({ now: NOW, errors, queues, stats: {}, overdue: [], active: [], processes: null } as unknown as Facts);
}

it('reports a recovery, and offers to run the retries instead of pausing the queue', () => {
  expect(problems({})).toEqual([
    {
      tone: 'done',
      title: 'mail has stopped failing',
      text: 'Its last 10 runs succeeded. 200 jobs await a retry. If the cause is fixed, run them now.',
      retrying: expect.objectContaining({ queue: 'default', type: 'mail' }),
    },
  ]);
});

it('offers nothing to run if cancelOnFailure has left no retries', () => {
  expect(problems({ failing: [{ ...FAILING, jobs: 0 }] })).toEqual([
    { tone: 'done', title: 'mail has stopped failing', text: 'Its last 10 runs succeeded.' },
  ]);
});

it.each<[string, Situation, string]>([
  ['after too few successes', { done: 9 }, 'mail has been failing since'],
  ['from the successes of another queue', { failing: [{ ...FAILING, queue: 'bulk' }] }, 'mail has been failing since'],
  ['from the successes of other groups', { failing: [{ ...FAILING, groups: [{ key: 'acme' }] }] }, 'failing in the group acme'],
  ['in a paused queue', { paused: true }, 'default is paused after mail failed'],
])('reports no recovery %s', (_, situation, title) => {
  expect(problems(situation)).toMatchObject([{ title: expect.stringContaining(title) }]);
});

it('lists a recovery after a type that is still failing', () => {
  expect(problems({ failing: [FAILING, { ...FAILING, type: 'sms' }] })).toMatchObject([
    { title: expect.stringContaining('sms has been failing') },
    { title: 'mail has stopped failing' },
  ]);
});

it('does not offer to pause a queue for deaths that only successes have followed', () => {
  const [before] = problems({ failing: [], dead: [DEAD] });
  expect(before!.text).toBe('Its last 10 runs succeeded. If the cause is fixed, retry the dead jobs.');
  expect(before).not.toHaveProperty('queue');
  expect(problems({ failing: [], dead: [{ ...DEAD, last_at: FIXED_AT + 1 }] })).toMatchObject([{ queue: 'default' }]);
});

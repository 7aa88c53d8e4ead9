import { expect, it } from '@jest/globals';
import { MINUTE_MS } from './figure-recorder.js';
import { recentRuns, type RecentRuns } from './recent-runs.js';

const NOW = 1000;

/** Maps a number of minutes ago to the runs that succeeded, failed and stopped at a wait in that minute. */
type Minutes = Record<number, [number, number, number?]>;

function judge(minutes: Minutes): RecentRuns[] {
  const parts = Object.entries(minutes).map(([ago, [done, failed, waited = 0]]) => ({
    minute: NOW - Number(ago),
    hasWorkers: true,
    rows: [{ queue: 'default', type: 'order', done, failed, died: 0, longestWaitMs: 0, runs: { 3: done + failed + waited } }],
  }));
  return recentRuns(parts, NOW * MINUTE_MS + 1);
}

it.each<[string, Minutes, number | undefined]>([
  ['a few failures among many successes', { 0: [0, 6], 1: [900, 20], 2: [900, 20] }, undefined],
  ['too few failures', { 0: [0, 4] }, undefined],
  ['an outage after a busy hour', { 0: [0, 600], 1: [10, 500], 2: [100, 0], 30: [90_000, 0] }, 1],
  ['an outage whose jobs are in a long backoff', { 17: [0, 60], 26: [0, 60], 34: [0, 400], 35: [500, 1], 50: [0, 99] }, 34],
  ['a second outage', { 0: [0, 60], 2: [60, 0], 3: [0, 60] }, 0],
  ['an outage of the step after four sleeps', { 1: [0, 30, 120] }, 1],
  ['a few failures among many sleeps', { 1: [0, 6, 1000] }, undefined],
  ['an outage that is over', { 0: [30, 0], 6: [0, 600] }, undefined],
])('judges %s', (_, minutes, minutesAgo) => {
  expect(judge(minutes)).toMatchObject([{ failingSince: minutesAgo === undefined ? undefined : (NOW - minutesAgo) * MINUTE_MS }]);
});

it.each<[string, Minutes, RecentRuns['streak']]>([
  ['the minutes after the last failure', { 0: [3, 0], 2: [4, 0], 3: [50, 1], 4: [9, 0] }, { done: 7, since: (NOW - 2) * MINUTE_MS }],
  ['nothing during a backoff', { 3: [0, 60], 4: [90, 0] }, undefined],
  ['nothing for runs that stopped at a wait', { 0: [0, 0, 40], 1: [0, 60] }, undefined],
  ['nothing after a new failure', { 0: [80, 1], 1: [80, 0], 2: [0, 60] }, undefined],
])('counts as a streak of successes %s', (_, minutes, streak) => {
  expect(judge(minutes)[0]!.streak).toEqual(streak);
});

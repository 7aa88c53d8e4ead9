import { expect, it } from '@jest/globals';
import { MINUTE_MS } from './figure-recorder.js';
import { recentRuns } from './recent-runs.js';

const NOW = 1000;

// Each entry maps a number of minutes ago to the runs that succeeded, failed and stopped at a wait in that minute.
it.each<[string, Record<number, [number, number, number?]>, number | undefined]>([
  ['a few failures among many successes', { 0: [0, 6], 1: [900, 20], 2: [900, 20] }, undefined],
  ['too few failures', { 0: [0, 4] }, undefined],
  ['an outage after a busy hour', { 0: [0, 600], 1: [10, 500], 2: [100, 0], 30: [90_000, 0] }, 1],
  ['an outage whose jobs are in a long backoff', { 17: [0, 60], 26: [0, 60], 34: [0, 400], 35: [500, 1], 50: [0, 99] }, 34],
  ['a second outage', { 0: [0, 60], 2: [60, 0], 3: [0, 60] }, 0],
  ['an outage of the step after four sleeps', { 1: [0, 30, 120] }, 1],
  ['a few failures among many sleeps', { 1: [0, 6, 1000] }, undefined],
  ['an outage that is over', { 0: [30, 0], 6: [0, 600] }, undefined],
])('judges %s', (_, minutes, minutesAgo) => {
  const parts = Object.entries(minutes).map(([ago, [done, failed, waited = 0]]) => ({
    minute: NOW - Number(ago),
    hasWorkers: true,
    rows: [{ queue: 'default', type: 'order', done, failed, died: 0, longestWaitMs: 0, runs: { 3: done + failed + waited } }],
  }));
  expect(recentRuns(parts, NOW * MINUTE_MS + 1)).toMatchObject([
    { failingSince: minutesAgo === undefined ? undefined : (NOW - minutesAgo) * MINUTE_MS },
  ]);
});

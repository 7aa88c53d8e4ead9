import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../testing/index.js';
import { JobCounter } from './job-counter.js';
import type { Run } from '../connection/postgres-connections.js';

it('caches the counts of a large table and refreshes them in the background, and counts a small one for each call', async () => {
  const clock = new ManualClock();
  let jobs = 1_000_000;
  const counter = new JobCounter((async () => [{ queue: 'default', type: 'noop', state: 'ready', jobs, oldestAt: 0 }]) as Run, clock);
  await counter.counts();
  jobs = 6;
  expect([await counter.counts(), ...(await counter.queueStates()).queues]).toMatchObject([
    { ready: 1_000_000 },
    { counts: { ready: 1_000_000 } },
  ]);
  jobs = 900_000;
  clock.advance(10_000);
  expect(await counter.counts()).toMatchObject({ ready: 1_000_000 });
  await setImmediate();
  expect(await counter.counts()).toMatchObject({ ready: 900_000 });
  jobs = 5;
  clock.advance(30_000);
  expect(await counter.counts()).toMatchObject({ ready: 5 });
  jobs = 4;
  expect(await counter.counts()).toMatchObject({ ready: 4 });
});

import { expect, it } from '@jest/globals';
import { StorageLatency } from './storage-latency.js';

it('reports the fastest call since the previous reading', async () => {
  let nowMs = 0;
  const latency = new StorageLatency(() => nowMs);
  for (const ms of [900, 300, 500]) await latency.time(Promise.resolve().then(() => (nowMs += ms)));
  expect([latency.read(), latency.read()]).toEqual([300, 0]);
});

it('does not blame the storage for a blocked event loop', async () => {
  const latency = new StorageLatency();
  await latency.time(Promise.resolve().then(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)));
  expect(latency.read()).toBe(0);
});

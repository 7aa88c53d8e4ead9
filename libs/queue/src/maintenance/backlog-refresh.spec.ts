import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { OrchdError } from '@orchd/storage/core';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { QueueService } from '../queue.service.js';

let clock: ManualClock;
let storage: MemoryStorageAdapter;
let queue: QueueService;

beforeEach(async () => {
  clock = new ManualClock(Date.now());
  storage = new MemoryStorageAdapter({ clock });
  await storage.open();
  queue = new QueueService(storage, new HandlerRegistry());
});
afterEach(() => storage.close());

it.each([
  ['counts', async () => (await queue.counts('default')).ready],
  ['queues', async () => (await queue.queues())[0]?.ready],
  ['stats', async () => (await queue.stats()).counts.ready],
])('%s reports due jobs as ready without a worker', async (_, ready) => {
  await queue.enqueueMany(Array.from({ length: 251 }, (_, i) => ({ type: 'remind', delayMs: i === 0 ? 60_000 : 100 })));
  clock.advance(100);
  expect(await ready()).toBe(250);
});

it.each([
  ['fails', () => Promise.reject(new OrchdError('storage_busy', 'busy'))],
  ['hangs', () => new Promise<void>(() => undefined)],
])('still counts if the refresh %s', async (_, refresh) => {
  jest.spyOn(storage, 'readyDueJobs').mockImplementation(refresh);
  await queue.enqueue({ type: 'remind' });
  expect(await queue.counts('default', ['ready'])).toEqual({ ready: 1 });
});

it.each([
  ['requeues an expired job if the last worker is missing', 1000, 1],
  ['leaves an expired job to a worker that is alive', 60_000, 0],
])('%s', async (_, missingAfterMs, calls) => {
  Object.defineProperty(storage, 'capabilities', { value: { ...storage.capabilities, leasesExpire: true } });
  const reap = jest.spyOn(storage, 'reap');
  await storage.changeRecord({ kind: 'process', name: 'w', text: JSON.stringify({ status: { queues: {} }, missingAfterMs }) });
  clock.advance(2000);
  await queue.counts('default');
  expect(reap).toHaveBeenCalledTimes(calls);
});

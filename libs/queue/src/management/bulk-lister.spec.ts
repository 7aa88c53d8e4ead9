import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { JobRequest } from '../job/job-request.js';
import { QueueService } from '../queue.service.js';

let storage: MemoryStorageAdapter;
let queue: QueueService;
let nowMs: number;

beforeEach(async () => {
  storage = new MemoryStorageAdapter({ clock: new ManualClock() });
  await storage.open();
  queue = new QueueService(storage, new HandlerRegistry());
  nowMs = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
});
afterEach(async () => {
  jest.restoreAllMocks();
  await storage.close();
});

/** Fills the first page, except for one job whose id starts with `a`. */
const filler = (): JobRequest[] => Array.from({ length: 499 }, (_, i) => ({ id: `m${i}`, type: 'mail' }));

it('lists the next page while it changes the current one, and each page only once', async () => {
  await queue.enqueueMany([{ id: 'a', type: 'mail' }, ...filler(), { id: 'z', type: 'mail' }]);
  const [list, changeJobs] = [jest.spyOn(storage, 'list'), jest.spyOn(storage, 'changeJobs')];
  expect(await queue.bulk('cancel', { type: 'mail' })).toMatchObject({ count: 501 });
  expect(changeJobs.mock.calls.map(([ids]) => ids.length)).toEqual([500, 1]);
  expect(list).toHaveBeenCalledTimes(2);
  expect(list.mock.invocationCallOrder[1]).toBeLessThan(changeJobs.mock.invocationCallOrder[0]!);
});

it('does not report a child of the next page as skipped after retrying it with its parent', async () => {
  await queue.enqueueMany([{ id: 'a', type: 'mail', children: [{ id: 'z', type: 'mail' }] }, ...filler()]);
  await queue.bulk('cancel', { type: 'mail' });
  expect(await queue.bulk('retry', { states: ['cancelled'] })).toMatchObject({ count: 501, skipped: 0 });
});

it('sees the state in which a page has left the next job of a group', async () => {
  const group = { key: 'acme', limit: 1 };
  await queue.enqueueMany([{ id: 'a', type: 'mail', group }, ...filler(), { id: 'z', type: 'mail', group }, { id: 'zz', type: 'mail' }]);
  expect(await queue.purge({ states: ['ready'] })).toMatchObject({ count: 502 });
});

it('lists a page again if the one before it took long', async () => {
  await queue.enqueueMany([{ id: 'a', type: 'mail' }, ...filler(), { id: 'z', type: 'mail' }]);
  const onPage = (): void => {
    nowMs += 60_000;
    void storage.deleteJob('z');
  };
  expect(await queue.bulk('cancel', { type: 'mail' }, { onPage })).toMatchObject({ count: 500, skipped: 0 });
});

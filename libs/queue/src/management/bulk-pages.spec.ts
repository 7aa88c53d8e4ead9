import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { JobRequest } from '../job/job-request.js';
import { QueueService } from '../queue.service.js';

let storage: MemoryStorageAdapter;
let queue: QueueService;

beforeEach(async () => {
  storage = new MemoryStorageAdapter({ clock: new ManualClock() });
  await storage.open();
  queue = new QueueService(storage, new HandlerRegistry());
});
afterEach(() => storage.close());

/** Fills the first page, except for one job whose id starts with `a`. */
const filler = (): JobRequest[] => Array.from({ length: 499 }, (_, i) => ({ id: `m${i}`, type: 'mail' }));

it('changes each page with one call, and lists it once to count and once to change', async () => {
  await queue.enqueueMany([{ id: 'a', type: 'mail' }, ...filler(), { id: 'z', type: 'mail' }]);
  const [list, changeJobs] = [jest.spyOn(storage, 'list'), jest.spyOn(storage, 'changeJobs')];
  const totals: number[] = [];
  await queue.bulk('cancel', { type: 'mail' }, { onProgress: ({ total }) => totals.push(total) });
  expect(totals).toEqual([501, 501]);
  expect(changeJobs.mock.calls.map(([ids]) => ids.length)).toEqual([500, 1]);
  expect(list).toHaveBeenCalledTimes(4);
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

it('spares a job that has stopped matching while the previous page was changed', async () => {
  await queue.enqueueMany([{ id: 'a', type: 'mail' }, ...filler(), { id: 'z', type: 'mail' }]);
  const changeJobs = storage.changeJobs.bind(storage);
  jest.spyOn(storage, 'changeJobs').mockImplementationOnce(async (ids, change) => {
    await queue.delete('z');
    await queue.enqueue({ id: 'z', type: 'invoice' });
    return changeJobs(ids, change);
  });
  expect(await queue.purge({ type: 'mail' })).toMatchObject({ count: 500, skipped: 0 });
  expect(await queue.get('z')).toMatchObject({ type: 'invoice' });
});

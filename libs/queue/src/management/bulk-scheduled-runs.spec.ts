import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { silentLog } from '../logging/log.js';
import { QueueService } from '../queue.service.js';
import { cancelledRunIds } from '../schedule/cancelled-runs.js';

const TIME = '2100-01-01T00:00:00.000Z';
const RUN = `pay:monthly:${TIME}`;
const FILTER = { type: 'pay' };

let storage: MemoryStorageAdapter;
let queue: QueueService;
let warnings: string[];

const add = (...ids: string[]) => queue.enqueueMany(ids.map((id) => ({ id, type: 'pay', delayMs: 60_000 })));

beforeEach(async () => {
  storage = new MemoryStorageAdapter({ clock: new ManualClock() });
  await storage.open();
  warnings = [];
  queue = new QueueService(storage, new HandlerRegistry(), { log: { ...silentLog, warn: (line: string) => warnings.push(line) } });
  await add(`other:monthly:${TIME}`, RUN, `schedule:stored:${TIME}`);
});
afterEach(() => storage.close());

describe.each(['run', 'cancel', 'delete'] as const)('a bulk %s', (action) => {
  it('includes and reports the run of a declared schedule by default', async () => {
    expect(await queue.bulk(action, FILTER, { dryRun: true })).toMatchObject({ count: 3, scheduledRuns: [RUN] });
    expect(warnings).toEqual([]);
    expect(await queue.bulk(action, FILTER)).toMatchObject({ count: 3, scheduledRuns: [RUN] });
    expect(warnings).toEqual(action === 'delete' ? [] : [expect.stringContaining(RUN)]);
  });

  it('skips only that run with keepScheduled', async () => {
    const report = await queue.bulk(action, FILTER, { keepScheduled: true });
    expect([report.count, report.skippedBy, report.scheduledRuns, warnings]).toEqual([2, { scheduled_run: 1 }, undefined, []]);
    expect(await queue.get(RUN)).toMatchObject({ state: 'delayed' });
  });
});

it('cancels a run and the other jobs of its group as whole jobs, and all others quietly', async () => {
  const [grouped, group] = [`pay:weekly:${TIME}`, { key: 'acme', limit: 1 }];
  await queue.enqueueMany(['holder', grouped].map((id) => ({ id, type: 'pay', group })));
  const cancel = jest.spyOn(storage, 'cancel');
  expect(await queue.bulk('cancel', FILTER)).toMatchObject({ count: 5 });
  expect(cancel.mock.calls.flatMap(([id, options]) => ('quiet' in options! ? [] : id))).toEqual(['holder', RUN, grouped]);
  expect(await cancelledRunIds(storage, 'pay:monthly')).toEqual([RUN]);
});

it('keeps a due run until it has started', async () => {
  await queue.runNow(RUN);
  expect(await queue.bulk('cancel', FILTER, { keepScheduled: true })).toMatchObject({ count: 2, skipped: 1 });
  await storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 0 });
  expect(await queue.bulk('cancel', FILTER, { keepScheduled: true })).toMatchObject({ count: 1, skipped: 0 });
});

it('keeps a cancelled run only while deleting it would restore it', async () => {
  const past = 'pay:monthly:2000-01-01T00:00:00.000Z';
  await add(past);
  for (const id of [RUN, past]) await queue.cancel(id);
  expect(await queue.purge(FILTER, { keepScheduled: true })).toMatchObject({ count: 3 });
  expect(await queue.purge(FILTER)).toMatchObject({ count: 1, scheduledRuns: [RUN] });
});

describe.each<[string, () => Promise<unknown>]>([
  ['a retry', () => queue.retry(RUN)],
  ['a bulk retry', () => queue.bulk('retry', { states: ['cancelled'] })],
])('%s of a cancelled run', (_, retry) => {
  beforeEach(() => queue.update(RUN, { runAt: new Date(TIME) }));

  it('returns the run to its schedule', async () => {
    await queue.cancel(RUN);
    await retry();
    expect(await queue.get(RUN)).toMatchObject({ state: 'delayed', runAt: Date.parse(TIME) });
    expect(await cancelledRunIds(storage, 'pay:monthly')).toEqual([]);
  });

  it('still uses the run up if it was brought forward', async () => {
    await queue.runNow(RUN);
    await queue.cancel(RUN);
    await retry();
    expect(await queue.get(RUN)).toMatchObject({ state: 'ready' });
    expect(await cancelledRunIds(storage, 'pay:monthly')).toEqual([RUN]);
  });
});

it('lists at most 20 runs, and none beyond the limit', async () => {
  await add(...Array.from({ length: 25 }, (_, i) => `pay:tenant-${i}:${TIME}`));
  expect((await queue.bulk('cancel', FILTER, { limit: 2 })).scheduledRuns).toEqual([RUN]);
  expect((await queue.bulk('cancel', FILTER)).scheduledRuns).toHaveLength(20);
  expect(warnings.at(-1)).toContain('and possibly more');
});

it('rejects keepScheduled for a retry', async () => {
  await expect(queue.bulk('retry', FILTER, { keepScheduled: true })).rejects.toThrow('keepScheduled');
});

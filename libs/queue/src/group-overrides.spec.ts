import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { GroupOverride, JobGroup } from '@orchd/storage/core';
import type { HandlerOptions } from './handler/handler.js';
import { silentLog } from './logging/log.js';
import { createTestQueue, type TestQueue } from './testing/create-test-queue.js';

const SLOW = { jobs: 1, perMs: 60_000 };
let queue: TestQueue;
let starts: number[];

/** A single worker always gets full claims, so it also spaces the starts by itself. */
async function start(options: HandlerOptions = {}): Promise<void> {
  const handlers = { call: { handle: () => starts.push(queue.clock.wallMs()), ...options } };
  queue = await createTestQueue({ startAt: 0, log: silentLog, handlers, queues: { default: 1 } });
}

const enqueue = (count: number, group: Partial<JobGroup> = {}) =>
  queue.enqueueMany(Array.from({ length: count }, () => ({ type: 'call', group: { key: 'acme', limit: 4, ...group } })));
/** The pool of this process does not learn of the change, as if another process had made it. */
const overrideElsewhere = (override: GroupOverride | null) => queue.internals.storage.overrideGroup('default', 'acme', override);

/** Lets jobs get their slots while none can start. */
async function pileUp(rate: JobGroup['rate'], count: number): Promise<void> {
  await queue.pause('default');
  await enqueue(count, { rate, limit: count });
  for (let i = 0; i < count; i++) await queue.advance(rate!.perMs);
}

beforeEach(() => {
  starts = [];
});
afterEach(() => queue.close());

describe('overrideGroup', () => {
  it.each(['acme', 'orchd:mine', 'k'.repeat(300)])('applies to the jobs that wait, is listed, and can be removed (key %#)', async (key) => {
    await start();
    await queue.pause('default');
    await enqueue(5, { key, limit: 1 });
    await queue.overrideGroup('default', key, { limit: 3 });
    const { groups } = await queue.groups('default', { key });
    expect(groups).toMatchObject([{ slots: 3, waiting: 2, override: { limit: 3 } }]);
    await queue.resume('default');
    await queue.drain();
    expect((await queue.groups('default')).groups).toMatchObject([{ waiting: 0, override: { limit: 3 } }]);
    await queue.overrideGroup('default', groups[0]!.key, null);
    expect((await queue.groups('default')).groups).toEqual([]);
  });

  it.each([
    [undefined, 'override'],
    [{}, 'override'],
    [{ limit: 0 }, 'override.limit'],
    [{ limit: 1, keepSlot: true }, 'override.keepSlot'],
    [{ rate: { ...SLOW, burst: 1 } }, 'override.rate.burst'],
  ])('rejects %j by field', async (override, field) => {
    await start();
    await expect(queue.overrideGroup('default', 'acme', override as never)).rejects.toMatchObject({ code: 'invalid_argument', field });
  });

  it('does not let the runs of a debounced job overlap', async () => {
    await start();
    const { id } = await queue.enqueue({ type: 'call', debounce: { key: 'doc', ms: 10 } });
    const { key } = (await queue.get(id))!.group!;
    await expect(queue.overrideGroup('default', key, { limit: 2 })).rejects.toMatchObject({ field: 'override.limit' });
    await queue.overrideGroup('default', key, { rate: SLOW });
  });

  it('refunds the start of an expired job to a rate that only the override has', async () => {
    await start({ expireAfterMs: 10 });
    await queue.overrideGroup('default', 'acme', { rate: SLOW });
    await queue.pause('default');
    await enqueue(3);
    await queue.advance(100);
    await queue.resume('default');
    expect(await queue.drain()).toMatchObject({ cancelled: 3, delayed: 0 });
  });
});

describe('a worker that spaces the starts of a group', () => {
  it.each([
    [{ jobs: 1, perMs: 1000 }, [0, 0, 1000, 2000]],
    [null, [0, 0, 0, 0]],
  ])('follows a rate that another process has changed to %j', async (rate, expected) => {
    await start();
    await enqueue(4, { rate: SLOW });
    await queue.drain();
    await overrideElsewhere({ rate });
    await queue.drain({ delayed: true });
    expect(starts).toEqual(expected);
  });

  it('does not trust an earlier read for a hold that would outlast that trust', async () => {
    await start();
    await overrideElsewhere({ rate: { jobs: 1, perMs: 30_000 } });
    await enqueue(4, { rate: SLOW });
    await queue.advance(30_000);
    await overrideElsewhere({ rate: null });
    await queue.drain();
    expect(starts).toEqual([0, 30_000, 30_000, 30_000]);
  });

  it('returns to the rate of the jobs after the override has been removed', async () => {
    await start();
    await overrideElsewhere({ rate: null });
    await enqueue(2, { rate: SLOW });
    await queue.drain();
    await overrideElsewhere(null);
    await pileUp(SLOW, 2);
    await queue.resume('default');
    await queue.drain({ delayed: true });
    expect(starts).toEqual([0, 0, 120_000, 180_000]);
  });

  it('reads the override once in five seconds, and keeps spacing the starts if the read fails', async () => {
    const rate = { jobs: 1, perMs: 400 };
    await start();
    await pileUp(rate, 5);
    const read = jest.spyOn(queue.internals.storage, 'groups').mockRejectedValueOnce(new Error('unavailable'));
    await queue.resume('default');
    for (let i = 0; i < 10; i++) await queue.drain().then(() => queue.clock.advance(400));
    expect(new Set(starts).size).toBe(5);
    expect(read.mock.calls.length).toBeLessThanOrEqual(2);
  });

  it.each([undefined, { jobs: 100, perMs: 1000 }])('reads nothing for jobs that stay within their rate (%j)', async (rate) => {
    await start();
    const read = jest.spyOn(queue.internals.storage, 'groups');
    await enqueue(20, { rate });
    expect(await queue.drain()).toMatchObject({ done: 20 });
    expect(read).not.toHaveBeenCalled();
  });
});

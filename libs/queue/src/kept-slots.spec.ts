import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { defineJob } from './handler/define-job.js';
import type { WorkflowContext } from './handler/durable-context.js';
import type { JobRequest } from './job/job-request.js';
import type { Job } from './job/job.js';
import { silentLog } from './logging/log.js';
import { createTestQueue, type TestQueue, type TestQueueOptions } from './testing/create-test-queue.js';
import { PoolFixture } from './worker-pool/pool.fixture.js';

const group = { key: 'acme', limit: 2, keepSlot: true };
let queue: TestQueue;
let started: string[];

const WAITS = {
  sleep: (ctx: WorkflowContext) => ctx.sleep('render', 60_000),
  signal: (ctx: WorkflowContext) => ctx.waitForSignal('approval', { timeoutMs: 60_000 }),
  children: (ctx: WorkflowContext) => ctx.children('polls', [{ type: 'poll', delayMs: 60_000 }]),
};
type Wait = keyof typeof WAITS;

async function video({ id, payload }: Job, ctx: WorkflowContext): Promise<void> {
  await ctx.step('submit', () => started.push(id));
  await WAITS[(payload ?? 'sleep') as Wait](ctx);
}

async function start(options: TestQueueOptions = {}): Promise<void> {
  queue = await createTestQueue({ startAt: 0, log: silentLog, handlers: { video, poll: () => undefined }, ...options });
}

const videos = (count: number, request: Partial<JobRequest> = {}): JobRequest[] =>
  Array.from({ length: count }, (_, i) => ({ id: `a${1000 + i}`, type: 'video', group, ...request }));

beforeEach(() => {
  started = [];
});
afterEach(() => queue?.close());

describe('the option keepSlot', () => {
  const defined = defineJob('video', { groupLimit: 2, groupKeepSlot: true });
  const plain = { key: 'acme', limit: 2 };

  it.each([
    ['acme', group],
    [plain, group],
    [{ ...plain, keepSlot: false }, plain],
  ])('follows from groupKeepSlot for the group %j, also in children and schedules', async (given, stored) => {
    const request = defined.request(null, { group: given });
    await start({ handlers: { video: () => undefined, parent: (_, ctx) => ctx.children('all', [request]) } });
    await queue.enqueueMany([request, { type: 'parent' }]);
    await queue.schedules.put('nightly', { ...request, everyMs: 60_000 });
    await queue.advance(60_000);
    expect(queue.enqueued().flatMap((job) => job.group ?? [])).toEqual([stored, stored, stored]);
  });

  it('comes from the handler for a plain request and for a declared schedule, and is kept by a copy', async () => {
    await start({ handlers: [defined.handler(video, { schedules: { nightly: { everyMs: 60_000, group: 'acme' } } })] });
    const { id } = await queue.enqueue({ type: 'video', group: 'acme' });
    await queue.cancel(id);
    await queue.startOver(id);
    await queue.drain();
    expect(queue.enqueued().map((job) => job.group)).toEqual([group, group, group]);
  });

  it.each([1, 'true', null])('is rejected by field if it is %j', async (value) => {
    await start();
    await expect(queue.enqueue({ type: 'video', group: { ...plain, keepSlot: value as never } })).rejects.toMatchObject({
      field: 'group.keepSlot',
    });
    expect(() => defineJob('video', { groupKeepSlot: 'yes' as never })).toThrow("groupKeepSlot: of 'video'");
  });

  it('warns about a job that has no group', async () => {
    const warn = jest.fn();
    await start({ log: { ...silentLog, warn }, handlers: { video: { handle: video, groupKeepSlot: true } } });
    await queue.enqueue({ type: 'video' });
    expect(warn.mock.calls).toEqual([[expect.stringContaining('so groupKeepSlot does not apply')]]);
  });

  it('is rejected by a storage that cannot keep slots, unless it is false', async () => {
    const f = await PoolFixture.create();
    try {
      f.storage.capabilities = { ...f.storage.capabilities, keptSlots: false };
      f.handle('video', { groupKeepSlot: true });
      await expect(f.enqueue('video', { group: plain })).rejects.toMatchObject({ field: 'group.keepSlot' });
      expect((await f.record(await f.enqueue('video', { group: { ...plain, keepSlot: false } }))).group).toEqual(plain);
    } finally {
      await f.close();
    }
  });
});

describe('a job that keeps its slot', () => {
  it.each(Object.keys(WAITS))('counts toward the limit while it waits (%s), but not toward maxActive', async (payload) => {
    await start({ queues: { default: { workers: 4, maxActive: 1 } } });
    await queue.enqueueMany(videos(5, { payload }));
    await queue.drain();
    expect(started).toHaveLength(2);
    await queue.advance(60_000);
    expect(started).toHaveLength(4);
    expect(await queue.drain({ delayed: true })).toMatchObject({ delayed: 0, dead: 0 });
  });

  it.each<Partial<JobRequest>>([{ unique: { key: 'doc', until: 'started' } }, { debounce: { key: 'doc', ms: 10 } }])(
    'holds back the next job of its key with a limit of 1, also while it waits for children (%j)',
    async (option) => {
      await start();
      for (let i = 0; i < 2; i++) {
        await queue.enqueue({ type: 'video', payload: 'children', group: { ...group, limit: 1 }, ...option });
        await queue.advance(10);
      }
      expect(started).toHaveLength(1);
      expect(await queue.drain({ delayed: true })).toMatchObject({ done: 4 });
    },
  );

  it('runs after the children in its group with which it was enqueued', async () => {
    const one = { ...group, limit: 1 };
    await start();
    await queue.enqueue({ id: 'parent', type: 'video', group: one, children: videos(2, { group: one }) });
    await queue.drain({ delayed: true });
    expect(started).toEqual(['a1000', 'a1001', 'parent']);
  });

  it.each([
    ['cancel', 'sleep', 5, {}],
    ['cancel', 'children', 5, {}],
    ['delete', 'children', 5, {}],
    ['cancel', 'signal', 1100, {}],
    ['cancel', 'children', 1100, { group: 'acme' }],
    ['cancel', 'children', 1100, {}],
    ['delete', 'children', 1100, {}],
  ] as const)('lets no other job of its group start during a bulk %s (%s, %d jobs, %j)', async (action, payload, count, filter) => {
    await start();
    await queue.enqueueMany(videos(count, { payload }));
    await queue.drain();
    await queue.bulk(action, { ...filter, states: ['delayed'] });
    expect(await queue.drain({ delayed: true })).toMatchObject({ ready: 0, delayed: 0 });
    expect(started).toHaveLength(2);
  });
});

// Redis cuts a reply at 512 KiB, and the other storages cut some at 16 MiB. Neither may change the order or the pace of jobs.
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { createQueue, type CreateQueueOptions, type Job, type JobRequest, type Queue } from 'orchd';
import { describeQueues } from '../harness/every-storage.js';
import { byTier, eventually, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const HOUR_MS = 3_600_000;
const ignore = (): void => undefined;
const queues: Queue[] = [];
// Hooks run in the order of their definition, and the queues must close before the fixture deletes their directory.
afterEach(async () => {
  for (const queue of queues.splice(0)) await queue.close();
});

type Size = [bytes: number, jobs: number];
/** These jobs need several batches of calls on Redis. */
const MANY: Size = [10_000, 300];
/** These jobs exceed 16 MiB. */
const LARGE: Size = [400_000, 60];
const SHORT: Record<string, Size[]> = { redis: [MANY], postgres: [LARGE], remote: [LARGE] };

describeQueues(new ServiceFixture(), (place, kind) => {
  const sizes = byTier<Size[]>({ short: SHORT[kind] ?? [], full: [MANY, LARGE, [900_000, 30]] });
  if (sizes.length === 0) return;
  describe.each(sizes)('with payloads of %i bytes, %i jobs', (bytes, count) => {
    const ids = Array.from({ length: count }, (_, i) => `job-${1000 + i}`);
    let started: string[];

    /** The queue is paused, so that the jobs pile up. */
    async function fill(request: (i: number) => Partial<JobRequest>, options: CreateQueueOptions = {}): Promise<Queue> {
      started = [];
      const handlers = { order: ({ id }: Job) => started.push(id) };
      const log = { error: ignore, warn: ignore, debug: ignore };
      const queue = await createQueue({ ...(await place()), log, workers: 64, handlers, ...options });
      queues.push(queue);
      await queue.pause('default');
      const payload = 'x'.repeat(bytes);
      for (let i = 0; i < count; i += 5)
        await queue.enqueueMany(ids.slice(i, i + 5).map((id, k) => ({ id, type: 'order', payload, ...request(i + k) })));
      return queue;
    }

    async function run(queue: Queue): Promise<string[]> {
      await queue.resume('default');
      await queue.untilEmpty();
      return started;
    }

    const group = { key: 'document', limit: 1 };

    it.each<[string, (queue: Queue) => Promise<unknown>]>([
      ['a bulk retry', (queue) => queue.bulk('retry', { states: ['cancelled'] })],
      ['concurrent retries', (queue) => Promise.all(ids.map((id) => queue.retry(id)))],
    ])('keep their order in a group after %s', async (_, retry) => {
      const queue = await fill(() => ({ group }));
      await queue.bulk('cancel', { type: 'order' });
      await retry(queue);
      expect(await run(queue)).toEqual(ids);
    });

    it('keep their order in a group after they are run early', async () => {
      const queue = await fill(() => ({ group, delayMs: HOUR_MS }));
      await queue.bulk('run', { type: 'order' });
      expect(await run(queue)).toEqual(ids);
    });

    it('are claimed for another process by priority and age, in replies that stop at 16 MiB', async () => {
      const { storage } = (await fill((i) => ({ priority: i % 2, queue: 'remote' }), { remoteTypes: ['order'] })).internals;
      const claimed: string[] = [];
      while (claimed.length < count) {
        const holder = [`claim-${claimed.length}`, HOUR_MS] as const;
        const jobs = await storage.claim({ queue: 'remote', limit: 1000, leaseMs: HOUR_MS, owner: 'test', holder, waitMs: 30_000 });
        expect(jobs.length).toBeGreaterThan(0);
        expect((jobs.length - 1) * bytes).toBeLessThan(2 ** 24);
        claimed.push(...jobs.map(({ id }) => id));
      }
      expect(claimed).toEqual([...ids.filter((_, i) => i % 2 === 1), ...ids.filter((_, i) => i % 2 === 0)]);
    });

    it('are all delivered to concurrent claims that do not wait, unless their own reply is full', async () => {
      const { storage } = (await fill(() => ({ queue: 'remote' }), { remoteTypes: ['order'] })).internals;
      const claim = (_: unknown, i: number) =>
        storage.claim({ queue: 'remote', limit: 2, leaseMs: HOUR_MS, owner: 'test', holder: [`claim-${i}`, HOUR_MS] });
      const replies = await Promise.all(Array.from({ length: count / 2 }, claim));
      expect(replies.filter((jobs) => jobs.length === 0)).toEqual([]);
    });

    it('leave no worker without jobs while those of a cut claim are ready', async () => {
      const queue = await fill(() => ({ queue: 'remote' }), { remoteTypes: ['order'] });
      const request = { queue: 'remote', limit: 1000, leaseMs: HOUR_MS };
      const claim = (owner: string) => queue.internals.storage.claim({ ...request, owner, holder: [owner, HOUR_MS] });
      const replies = await Promise.all(['a', 'b'].map(claim));
      expect(replies.every((jobs) => jobs.length > 0) || replies.flat().length === count).toBe(true);
    });

    it('do not wake their parents, if those are cancelled first', async () => {
      const queue = await fill(() => ({ delayMs: HOUR_MS }), { remoteTypes: ['part'] });
      await queue.enqueue({ type: 'part', queue: 'unserved', group });
      const children = [{ type: 'part', queue: 'unserved', payload: 'x'.repeat(bytes), group }];
      const parents = [];
      while (parents.length < 60) parents.push((await queue.enqueue({ type: 'order', children })).id);
      const { jobs } = await queue.list({ queue: 'unserved', states: ['delayed'], limit: 100 });
      expect(jobs).toHaveLength(60);
      await queue.resume('default');
      const cancelled = await Promise.all([...parents, ...jobs.map(({ id }) => id)].map((id) => queue.cancel(id)));
      const times = cancelled.map(({ finishedAt }) => finishedAt!);
      expect(Math.max(...times.slice(0, 60))).toBeLessThanOrEqual(Math.min(...times.slice(60)));
      expect(started).toEqual([]);
    });

    it('each run in one batch', async () => {
      const handleBatch = (jobs: readonly Job[]) => jobs.map(({ id }) => started.push(id));
      const queue = await fill(() => ({}), { handlers: { order: { batch: { size: 50, waitMs: 10 }, handleBatch } } });
      expect((await run(queue)).toSorted()).toEqual(ids);
    });

    it("keep their group's rate after they have piled up", async () => {
      const rate = { jobs: count / 3, perMs: 1500 };
      const queue = await fill(() => ({ queue: 'piled', group: { key: 'acme', limit: 1000, rate } }), { remoteTypes: ['order'] });
      await eventually('the admission of all jobs', async () => {
        await queue.internals.storage.readyDueJobs();
        return (await queue.counts('piled', ['ready'])).ready === count;
      });
      const startMs = performance.now();
      queue.setWorkers('piled', 400);
      await eventually('all starts', () => started.length === count);
      expect(performance.now() - startMs).toBeGreaterThan(1.5 * rate.perMs);
    });
  });
});

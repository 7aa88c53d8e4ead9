import { add, drain, eventually, FAILED, newJob, take, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

/** Matches the commands that a process sends. Commands inside scripts are not counted. */
const SENT = /cmdstat_(evalsha|eval|xread|scan|client\|\w+|info|config\|get|exists):calls=(\d+)/g;

/** The size of a stream node, plus allocator overhead. */
const NODE_BYTES = 4096 + 1024;

describeRedis('Redis after many jobs', () => {
  const redis = useRedis('file', '--enable-debug-command', 'yes');

  async function sent(): Promise<number> {
    const stats = (await redis.server.do('info', 'commandstats')) as string;
    return [...stats.matchAll(SENT)].reduce((sum, [, , calls]) => sum + Number(calls), 0);
  }

  it('has as many pending entries as running jobs, however the other jobs ended', async () => {
    const { adapter } = await redis.space.opened();
    for (let round = 0; round < 20; round++) {
      await adapter.enqueue(Array.from({ length: 100 }, () => newJob({ backoff: { baseMs: 0, capMs: 0 } })));
      const jobs = await take(adapter, 100);
      await Promise.all(
        jobs.map(async (job, i) => {
          if (i % 5 === 0) await adapter.cancel(job.id);
          if (i % 4 === 0) return adapter.nack(job, FAILED, { retryInMs: 0 });
          if (i % 4 === 1) return adapter.requeue(job, 'hung');
          return i % 4 === 2 ? adapter.release(job) : adapter.ack(job).catch(() => undefined);
        }),
      );
    }
    const running = await take(adapter, 7);
    expect(await redis.server.do('xpending', redis.space.key('s:default:5'), 'orchd')).toMatchObject([
      7,
      expect.anything(),
      expect.anything(),
      expect.anything(),
    ]);
    for (const job of running) await adapter.ack(job);
    await drain(adapter);
    expect(await redis.server.do('xpending', redis.space.key('s:default:5'), 'orchd')).toMatchObject([0, null, null, null]);
    expect(await redis.server.do('xlen', redis.space.key('s:default:5'))).toBe(0);
  });

  it('keeps a stream no larger than its running and waiting jobs, although one job in a thousand runs forever', async () => {
    const { adapter } = await redis.space.opened();
    const running: string[] = [];
    for (let round = 0; round < 40; round++) {
      await adapter.enqueue(Array.from({ length: 100 }, () => newJob()));
      const [first, ...others] = await take(adapter, 100);
      if (round % 10 === 0) running.push(first!.id);
      else await adapter.ack(first!);
      await Promise.all(others.map((job) => adapter.ack(job)));
    }
    const bytes = (await redis.server.do('memory', 'usage', redis.space.key('s:default:5'), 'samples', 0)) as number;
    expect(bytes).toBeLessThan((running.length + 2) * NODE_BYTES);
  });

  it('sends at most 20 commands a second while idle, including waiting claims', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter);
    await take(adapter);
    const controller = new AbortController();
    const waiting = ['default', 'mail', 'video'].map((queue) =>
      adapter.claim({ queue, limit: 4, owner: 'test', leaseMs: 10_000, waitMs: 60_000, signal: controller.signal }),
    );
    const reaper = setInterval(() => void adapter.reap(100), 500);
    await new Promise((resolve) => setTimeout(resolve, 500));
    const startedMs = performance.now();
    const before = await sent();
    await new Promise((resolve) => setTimeout(resolve, 4000));
    const rate = (((await sent()) - before) * 1000) / (performance.now() - startedMs);
    clearInterval(reaper);
    controller.abort();
    await Promise.all(waiting);
    expect(rate).toBeLessThanOrEqual(20);
    expect(rate).toBeGreaterThan(1);
  });

  it('leaves no consumer behind when it is closed, and keeps one that still holds a job', async () => {
    for (let boot = 0; boot < 20; boot++) {
      const { adapter } = await redis.space.opened();
      await add(adapter);
      await drain(adapter);
      await adapter.close();
    }
    const { adapter } = await redis.space.opened();
    await add(adapter);
    const [job] = await take(adapter);
    await adapter.close();
    const consumers = (await redis.server.do('xinfo', 'consumers', redis.space.key('s:default:5'), 'orchd')) as unknown[];
    expect(consumers).toHaveLength(1);
    const next = await redis.space.opened();
    await next.adapter.ack(job!);
  });

  it('writes an RDB file that can be loaded again, even after entries were deleted from the middle of a stream', async () => {
    const { adapter } = await redis.space.opened();
    await adapter.enqueue(Array.from({ length: 1000 }, (_, i) => newJob({ id: `job-${i}` })));
    const jobs = await take(adapter, 600);
    for (let i = 0; i < jobs.length; i += 3) await adapter.ack(jobs[i]!);
    for (let i = 700; i < 900; i += 2) await adapter.cancel(`job-${i}`);
    const counts = await adapter.counts();
    await redis.server.do('debug', 'reload');
    await eventually(async () => expect(await adapter.counts()).toEqual(counts));
    expect(await drain(adapter)).toHaveLength(counts.ready);
    await adapter.ack(jobs[1]!);
  });

  it('drops a stream that has been unused for a long time, and recreates it when a job arrives', async () => {
    const { adapter } = await redis.space.opened();
    await adapter.close();
    await redis.server.do('xgroup', 'create', redis.space.key('s:old:5'), 'orchd', '0', 'mkstream');
    await redis.server.do('hset', redis.space.key('lanes'), 'old', '5');
    await redis.space.requestRepair();
    const next = await redis.space.opened();
    await eventually(async () => expect(await redis.server.do('exists', redis.space.key('s:old:5'))).toBe(0));
    expect(await redis.server.do('hget', redis.space.key('lanes'), 'old')).toBeNull();
    await add(next.adapter, { queue: 'old' });
    expect(await next.adapter.claim({ queue: 'old', limit: 1, owner: 'test', leaseMs: 60_000 })).toHaveLength(1);
  });

  it('delivers large jobs in replies of a megabyte, each once and in order, however many claims run together', async () => {
    const { adapter } = await redis.space.opened();
    const ids = Array.from({ length: 40 }, (_, i) => `job-${10 + i}`);
    for (const id of ids) await add(adapter, { id, payload: 'x'.repeat(500_000) });
    // Redis disconnects a client that is sent more than that at once.
    await redis.server.do('config', 'set', 'client-output-buffer-limit', 'normal 4mb 4mb 0');
    const jobs = (await Promise.all(Array.from({ length: 16 }, () => take(adapter)))).flat();
    expect(jobs.map(({ id }) => id).sort()).toEqual(ids.slice(0, 16));
    expect((await adapter.counts()).active).toBe(16);
    expect(await drain(adapter)).toEqual(ids.slice(16));
    for (const job of jobs) await adapter.ack(job);
    expect(await adapter.counts()).toMatchObject({ ready: 0, active: 0, done: 40 });
    await redis.server.do('config', 'set', 'client-output-buffer-limit', 'normal 0 0 0');
  });

  it('lists large jobs in replies of a megabyte, however many calls run together', async () => {
    const { adapter } = await redis.space.opened();
    const ids = Array.from({ length: 40 }, (_, i) => `job-${10 + i}`);
    for (const id of ids) await add(adapter, { id, payload: 'x'.repeat(500_000) });
    // Redis disconnects a client that is sent more than that at once.
    await redis.server.do('config', 'set', 'client-output-buffer-limit', 'normal 4mb 4mb 0');
    const queries = [{ limit: 1000 }, { limit: 1000, state: 'ready' }] as const;
    const pages = await Promise.all([...queries, ...queries, ...queries, ...queries].map((query) => adapter.list(query)));
    for (const { jobs } of pages) expect(jobs.map(({ id }) => id)).toEqual(ids);
    await redis.server.do('config', 'set', 'client-output-buffer-limit', 'normal 0 0 0');
  });
});

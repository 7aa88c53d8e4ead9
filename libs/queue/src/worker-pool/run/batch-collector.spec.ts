import { AsyncLocalStorage } from 'node:async_hooks';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { z } from 'zod';
import type { BatchContext, BatchResults } from '../../handler/batch-handler.js';
import { defineJob } from '../../handler/define-job.js';
import type { HandlerOptions } from '../../handler/handler.js';
import { DiscardJob, RateLimited, SnoozeJob } from '../../handler/thrown-outcomes.js';
import type { JobRequest } from '../../job/job-request.js';
import type { Job } from '../../job/job.js';
import { createQueue } from '../../standalone/create-queue.js';
import type { WorkerPoolOptions } from '../pool-options.js';
import { PoolFixture, turns, until } from '../pool.fixture.js';

const ignore = (): void => undefined;

interface Call {
  readonly jobs: readonly Job[];
  readonly ids: string[];
  readonly ctx: BatchContext;
  resolve(results?: unknown): void;
  reject(error: unknown): void;
}

describe('a batch handler', () => {
  let f: PoolFixture;
  let calls: Call[];

  async function start(options: HandlerOptions = {}, pool: WorkerPoolOptions = {}, onCall?: () => void): Promise<void> {
    f = await PoolFixture.create(pool);
    calls = [];
    const handleBatch = (jobs: readonly Job[], ctx: BatchContext): Promise<BatchResults> =>
      new Promise((resolve, reject) => {
        onCall?.();
        calls.push({ jobs, ids: jobs.map(({ id }) => id), ctx, resolve, reject });
      });
    f.registry.register('row', { handleBatch }, { batch: { size: 3, waitMs: 100 }, ...options });
    f.pool.start();
  }

  async function enqueue(count: number, request: Partial<JobRequest> = {}): Promise<string[]> {
    const outcomes = await f.queue.enqueueMany(Array.from({ length: count }, (_, payload) => ({ ...request, type: 'row', payload })));
    return outcomes.map(({ id }) => id);
  }

  async function call(n: number): Promise<Call> {
    await until(() => calls.length >= n, `call ${n}`);
    return calls[n - 1]!;
  }

  const waiting = (jobs: number): Promise<void> => until(() => (f.pool.partialBatches()[0]?.jobs ?? 0) === jobs, `${jobs} waiting jobs`);

  afterEach(() => f.close());

  it('is called as soon as a batch is full, and with the rest after waitMs', async () => {
    await start();
    const ids = await enqueue(4);
    expect((await call(1)).jobs.map(({ payload }) => payload)).toEqual([0, 1, 2]);
    await waiting(1);
    f.clock.advance(99);
    ids.push(...(await enqueue(1)));
    await waiting(2);
    expect(calls).toHaveLength(1);
    f.clock.advance(1);
    expect((await call(2)).ids).toEqual(ids.slice(3));
    calls[0]!.resolve(['a', 'b', 'c']);
    calls[1]!.resolve();
    const jobs = await Promise.all(ids.map((id) => f.inState(id, 'done')));
    expect(jobs.map(({ result }) => result)).toEqual(['"a"', '"b"', '"c"', null, null]);
  });

  it('gives each job its own outcome', async () => {
    await start({ batch: { size: 5, waitMs: 100 } });
    const [done, failed, discarded, snoozed, limited] = await enqueue(5);
    (await call(1)).resolve([1, new Error('no'), new DiscardJob('never'), new SnoozeJob(5000), new RateLimited(9000)]);
    expect(await f.inState(done!, 'done')).toMatchObject({ result: '1' });
    expect(await f.inState(failed!, 'delayed')).toMatchObject({ attempts: 1, error: { code: 'failed', message: 'no' } });
    expect(await f.inState(discarded!, 'dead')).toMatchObject({ error: { code: 'discarded', message: 'never' } });
    expect(await f.inState(snoozed!, 'delayed')).toMatchObject({ attempts: 0, runAt: f.clock.wallMs() + 5000 });
    expect(await f.inState(limited!, 'ready')).toMatchObject({ attempts: 0, releases: 1 });
    expect(await f.queue.queues()).toMatchObject([{ paused: true }]);
  });

  it.each<[string, (call: Call) => void, string]>([
    ['throws', ({ reject }) => reject(new Error('down')), 'down'],
    ['returns an error', ({ resolve }) => resolve(new Error('down')), 'down'],
  ])('fails all jobs if it %s, and gets them again', async (_, finish, message) => {
    await start();
    const ids = await enqueue(3);
    finish(await call(1));
    for (const id of ids) expect((await f.inState(id, 'delayed')).error!.message).toContain(message);
    f.clock.advance(10);
    expect((await call(2)).jobs.map(({ attempts }) => attempts)).toEqual([1, 1, 1]);
  });

  it.each<[unknown, string]>([
    [[1, 2], 'each of its 3 jobs, but it returned an array of 2'],
    [{ length: 3 }, 'a value that is not an array'],
  ])('is not called again for jobs whose work may be done if it returns %j', async (returned, message) => {
    await start();
    const ids = await enqueue(3);
    (await call(1)).resolve(returned);
    for (const id of ids) expect((await f.inState(id, 'dead')).error!.message).toContain(message);
  });

  it('can return the array of Promise.allSettled', async () => {
    await start({ batch: { size: 8, waitMs: 100 } });
    const ids = await enqueue(8);
    const reasons: unknown[] = [new Error('no'), 'text', undefined, new DiscardJob('never'), new SnoozeJob(5000)];
    const rejected = reasons.map((reason) => Promise.reject(reason as Error));
    const fulfilled = [1, undefined, new Error('caught')].map(async (value) => value);
    (await call(1)).resolve(await Promise.allSettled([...fulfilled, ...rejected]));
    await until(() => f.pool.isQuiet, 'the outcomes');
    expect(await Promise.all(ids.map((id) => f.record(id)))).toMatchObject([
      { state: 'done', result: '1' },
      { state: 'done', result: null },
      { state: 'delayed', error: { message: 'caught' } },
      { state: 'delayed', error: { message: 'no' } },
      { state: 'delayed', error: { message: expect.stringContaining('text') as string } },
      { state: 'delayed', attempts: 1 },
      { state: 'dead' },
      { state: 'delayed', attempts: 0 },
    ]);
  });

  const REJECTED = { status: 'rejected', reason: 'spam' };
  it.each<[unknown[], string[]]>([
    [
      [REJECTED, { status: 'approved' }, REJECTED],
      ['done', 'done', 'done'],
    ],
    [
      [REJECTED, REJECTED, { ...REJECTED, id: 1 }],
      ['done', 'done', 'done'],
    ],
    [
      [REJECTED, new DiscardJob('invalid'), { status: 'fulfilled', value: 1 }],
      ['delayed', 'dead', 'done'],
    ],
    [
      [1, { status: 'rejected', reason: new Error('no') }, 3],
      ['done', 'delayed', 'done'],
    ],
  ])('distinguishes results from the entries of Promise.allSettled (%#)', async (returned, states) => {
    await start();
    const ids = await enqueue(3);
    (await call(1)).resolve(returned);
    await until(() => f.pool.isQuiet, 'the outcomes');
    expect(await Promise.all(ids.map(async (id) => (await f.record(id)).state))).toEqual(states);
  });

  describe.each([false, true])('whose batch is being filled (atMostOnce: %s)', (atMostOnce) => {
    const group = { key: 'a', limit: 9 };
    const refuse = (scope: 'queue' | 'group') => () => calls[0]!.resolve([new RateLimited(5000, { scope }), 1, 1]);

    it.each<[string, number, () => unknown]>([
      ['a 429', 0, refuse('queue')],
      ['a 429 of the group', 0, refuse('group')],
      ['a pause', 0, () => f.queue.pause('default', { forMs: 5000 })],
      ['a pause of the group', 0, () => f.queue.pauseGroup('default', 'a', { forMs: 5000 })],
      ['a pause by another process', 1000, () => f.storage.pause('default', { forMs: 5000 })],
      ['a pause of the group by another process', 1000, () => f.storage.pauseGroup('default', 'a', { forMs: 5000 })],
    ])('releases its jobs after %s, without using an attempt', async (_, noticedAfterMs, pause) => {
      await start({ atMostOnce, batch: { size: 3, waitMs: 1000 } });
      const id = (await enqueue(4, { group })).at(-1)!;
      await call(1);
      await waiting(1);
      await pause();
      f.clock.advance(noticedAfterMs);
      await until(async () => (await f.record(id)).releases === 1, 'the release');
      f.clock.advance(4999 - noticedAfterMs);
      await turns(10);
      expect(calls).toHaveLength(1);
      expect(f.pool.snapshot()).toMatchObject({ staleRejected: 0, workers: { zombies: 0 } });
      f.clock.advance(1);
      await until(async () => (await f.record(id)).state === 'active' && f.pool.partialBatches().length > 0, 'the next claim');
      f.clock.advance(1000);
      expect((await call(2)).jobs).toContainEqual(expect.objectContaining({ id, attempts: 0 }));
    });

    it('keeps the jobs of other groups, and of a group that has only used up its rate', async () => {
      await start({ atMostOnce, batch: { size: 3, waitMs: 1000 } });
      const [kept] = await enqueue(2, { group: { key: 'b', limit: 9, rate: { jobs: 1, perMs: 60_000 } } });
      await enqueue(1, { group });
      await waiting(2);
      await f.storage.pauseGroup('default', 'a');
      f.clock.advance(1000);
      expect((await call(1)).ids).toEqual([kept]);
    });
  });

  it('starts the time limit of an atMostOnce job with the call', async () => {
    await start({ atMostOnce: true });
    const [id] = await enqueue(1, { timeoutMs: 50 });
    await waiting(1);
    f.clock.advance(100);
    await call(1);
    f.clock.advance(50);
    expect(await f.inState(id!, 'dead')).toMatchObject({ error: { code: 'timeout' } });
  });

  it('cannot reorder its jobs, because results are matched by position', async () => {
    await start();
    await enqueue(3);
    const { jobs } = await call(1);
    expect(() => (jobs as Job[]).reverse()).toThrow(/read only/);
  });

  it('does not get a job that was cancelled or timed out while it waited', async () => {
    await start({ batch: { size: 4, waitMs: 100 } });
    const [[cancelled, kept], [slow]] = [await enqueue(2), await enqueue(1, { timeoutMs: 50, maxAttempts: 1 })];
    await waiting(3);
    await f.queue.cancel(cancelled!);
    await f.inState(cancelled!, 'cancelled');
    f.clock.advance(50);
    expect(await f.inState(slow!, 'dead')).toMatchObject({ error: { code: 'timeout' } });
    f.clock.advance(50);
    expect((await call(1)).ids).toEqual([kept]);
    expect(f.pool.snapshot().workers.zombies).toBe(0);
  });

  it('is not called if no job is left, and the next job waits the whole time', async () => {
    await start();
    const [id] = await enqueue(1);
    await waiting(1);
    f.clock.advance(60);
    await f.queue.cancel(id!);
    await waiting(0);
    await enqueue(1);
    await waiting(1);
    f.clock.advance(99);
    expect(calls).toEqual([]);
  });

  it('continues for the other jobs if one is cancelled or times out during the call', async () => {
    await start();
    const [[cancelled, kept], [slow]] = [await enqueue(2), await enqueue(1, { timeoutMs: 50, maxAttempts: 1 })];
    const { ctx, resolve } = await call(1);
    await f.queue.cancel(cancelled!);
    f.clock.advance(50);
    await f.inState(slow!, 'dead');
    expect(ctx.signal.aborted).toBe(false);
    resolve([1, 2, 3]);
    await f.inState(cancelled!, 'cancelled');
    expect(await f.inState(kept!, 'done')).toMatchObject({ result: '2' });
    expect(await f.record(slow!)).toMatchObject({ state: 'dead', result: null });
  });

  it('is aborted when all of its jobs have timed out', async () => {
    await start({ timeoutMs: 500 });
    await enqueue(3);
    const { ctx } = await call(1);
    f.clock.advance(500);
    expect(ctx.signal.reason).toMatchObject({ reason: 'timeout' });
  });

  it('cannot store the result of a job whose lease was lost', async () => {
    await start();
    const [lost, kept] = await enqueue(3);
    const { jobs, resolve } = await call(1);
    await f.storage.requeue(jobs[0]!, 'lease_expired');
    await waiting(1);
    resolve(['stale', 'fresh', 'fresh']);
    await f.inState(kept!, 'done');
    f.clock.advance(100);
    (await call(2)).resolve(['again']);
    expect(await f.inState(lost!, 'done')).toMatchObject({ result: '"again"', requeues: 1 });
  });

  it('is silent only from the call on, and sends one heartbeat for all jobs', async () => {
    await start({ batch: { size: 3, waitMs: 1000 }, heartbeatTimeoutMs: 200 });
    const pass = async (ms: number, onStep?: () => void): Promise<void> => {
      for (let passed = 0; passed < ms; passed += 10) {
        f.clock.advance(10);
        onStep?.();
        await turns(1);
      }
    };
    const ids = await enqueue(2);
    await waiting(2);
    await pass(1100);
    const { ctx } = await call(1);
    await pass(400, ctx.heartbeat);
    for (const id of ids) expect(await f.record(id)).toMatchObject({ state: 'active', requeues: 0 });
    await pass(400);
    expect(ctx.signal.reason).toMatchObject({ reason: 'hung' });
  });

  it.each([false, true])('is called with the waiting jobs when a shutdown starts (atMostOnce: %s)', async (atMostOnce) => {
    await start({ atMostOnce }, { shutdownGraceMs: 1000 });
    const ids = await enqueue(2);
    await waiting(2);
    const finished = f.pool.finish();
    expect((await call(1)).ids).toEqual(ids);
    expect(calls).toMatchObject([{ ctx: { shutdown: { aborted: true }, signal: { aborted: false } } }]);
    calls[0]!.resolve();
    await finished;
    for (const id of ids) expect(await f.record(id)).toMatchObject({ state: 'done' });
  });

  it('does not repeat a failed job with atMostOnce', async () => {
    await start({ atMostOnce: true });
    const ids = await enqueue(3, { maxAttempts: 3 });
    (await call(1)).reject(new Error('down'));
    for (const id of ids) await f.inState(id, 'dead');
  });

  it('runs in a clean async context, while middleware wraps each job', async () => {
    const tenant = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const middleware: WorkerPoolOptions['middleware'] = [
      (job, _, next) => tenant.run(job.id, async () => [await next({ ...job, payload: 'changed' }), tenant.getStore()]),
    ];
    await start({}, { middleware }, () => seen.push(tenant.getStore()));
    const ids = await enqueue(3);
    (await call(1)).resolve(calls[0]!.jobs.map(({ payload }) => payload));
    for (const id of ids) expect((await f.inState(id, 'done')).result).toBe(JSON.stringify(['changed', id]));
    expect(seen).toEqual([undefined]);
  });

  it('gets no more jobs of a group than its limit', async () => {
    await start();
    const ids = await enqueue(3, { group: { key: 'a', limit: 2 } });
    await waiting(2);
    f.clock.advance(100);
    (await call(1)).resolve();
    await waiting(1);
    f.clock.advance(100);
    expect(calls.map((one) => one.ids)).toEqual([ids.slice(0, 2), ids.slice(2)]);
  });

  it('gets every job once with prefetch', async () => {
    await start({}, { workers: 3, prefetch: 6 }, () => queueMicrotask(() => calls.at(-1)!.resolve()));
    const ids = await enqueue(30);
    for (const id of ids) await f.inState(id, 'done');
    expect(calls.flatMap((one) => one.ids)).toEqual(ids);
  });

  it('is warned about if a batch cannot fill, or its jobs time out while they wait', async () => {
    await start({ timeoutMs: 100 }, { workers: 2 });
    expect(f.logged).toEqual([
      expect.stringContaining("batch.size of 'row' is 3, but its queue has only 2 workers"),
      expect.stringContaining("batch.waitMs of 'row' is not below its timeoutMs of 100"),
    ]);
  });
});

describe('a batch handler in createQueue', () => {
  const batch = { size: 2, waitMs: 10 };
  const handleBatch = (jobs: readonly Job<number>[]): number[] => jobs.map(({ payload }) => payload * 2);

  it('runs its jobs, also when it is called without a worker pool', async () => {
    const queue = await createQueue({ storage: 'memory', handlers: { double: { batch, handleBatch } } });
    try {
      const { id } = await queue.enqueue({ type: 'double', payload: 21 });
      expect(await queue.result(id)).toBe(42);
      const { target } = queue.registry.get('double')!;
      expect('handle' in target && (await target.handle((await queue.get(id))!, {} as never))).toBe(42);
    } finally {
      await queue.close();
    }
  });

  it('validates each job and each result of a definition separately', async () => {
    const length = defineJob('length', { payload: z.object({ text: z.string().default('four') }), result: z.number().positive() });
    const texts: string[][] = [];
    const handler = length.batchHandler(
      (jobs) => {
        texts.push(jobs.map(({ payload }) => payload.text));
        return jobs.map(({ payload }) => payload.text.length);
      },
      { batch: { size: 2, waitMs: 60_000 } },
    );
    const adapter = new MemoryStorageAdapter();
    const queue = await createQueue({ adapter, handlers: [handler], log: { debug: ignore, warn: ignore, error: ignore } });
    try {
      const stored = await adapter.enqueue(
        ['{"text":1}', '{}', '{"text":""}'].map((payload) => ({ queue: 'default', type: 'length', payload })),
      );
      const ids = stored.map(({ id }) => id);
      await expect(queue.result(ids[0]!)).rejects.toThrow('payload.text is invalid');
      expect(await queue.result(ids[1]!)).toBe(4);
      await expect(queue.result(ids[2]!)).rejects.toThrow('result is invalid');
      expect(texts).toEqual([['four', '']]);
      // @ts-expect-error -- the results must match the schema
      length.batchHandler(() => ['text'], { batch });
      length.batchHandler((jobs) => Promise.allSettled(jobs.map(async () => 1)), { batch });
      // @ts-expect-error -- so must the values of Promise.allSettled
      length.batchHandler((jobs) => Promise.allSettled(jobs.map(async () => 'text')), { batch });
    } finally {
      await queue.close();
    }
  });

  it.each<[string, object]>([
    ['batch', { handleBatch }],
    ['batch', { batch, handle: handleBatch }],
    ['batch', { batch, module: new URL('file:///handler.js') }],
    ['handleBatch', { batch, handleBatch, handle: handleBatch }],
    ['runIn', { batch, handleBatch, runIn: 'thread' }],
    ['batch.size', { batch: { ...batch, size: 0 }, handleBatch }],
    ['batch.waitMs', { batch: { size: 2 }, handleBatch }],
    ['batch.wait', { batch: { ...batch, wait: 1 }, handleBatch }],
  ])('rejects an invalid %s (%#)', async (field, double) => {
    await expect(createQueue({ storage: 'memory', handlers: { double: double as never } })).rejects.toMatchObject({ field });
  });
});

import { OrchdError } from '@orchd/storage';
import { DiscardJob } from '../handler/thrown-outcomes.js';
import type { EnqueueMiddlewareFunction } from '../middleware/middleware.js';
import { createQueue } from '../standalone/create-queue.js';
import { until } from '../worker-pool/pool.fixture.js';

describe('the metadata entry of enqueueAndWait', () => {
  it('is hidden from the middleware of an update', async () => {
    const seen: unknown[] = [];
    const record: EnqueueMiddlewareFunction = ([request], _ctx, next) => {
      seen.push(request!.meta);
      return next();
    };
    const meta = { tenant: 'acme' };
    const queue = await createQueue({ storage: 'memory', enqueueMiddleware: [record] });
    try {
      await expect(queue.enqueueAndWait({ type: 'mail', id: 'a', meta }, { timeoutMs: 0 })).rejects.toMatchObject({ code: 'not_finished' });
      await queue.update('a', { payload: 2 });
      expect(seen).toEqual([meta, meta]);
    } finally {
      await queue.close();
    }
  });
});

describe('enqueueAndWait', () => {
  const ignore = (): void => undefined;
  let queue: Awaited<ReturnType<typeof createQueue>>;
  let runs: number;
  beforeEach(async () => {
    runs = 0;
    const job = ({ payload }: { payload: unknown }): number => {
      if (payload === 'fail') throw new DiscardJob('refused');
      return ++runs;
    };
    queue = await createQueue({ storage: 'memory', handlers: { job }, log: { debug: ignore, warn: ignore, error: ignore } });
    await queue.pause('default');
  });
  afterEach(() => queue.close());

  const stored = () => until(async () => (await queue.list()).jobs.length > 0, 'the job to be stored');

  it.each([{}, { dedupeKey: 'a' }, { debounce: { key: 'a', ms: 1 } }])('leaves no payload behind if it has given up: %j', async (key) => {
    for (const payload of ['succeed', 'fail']) {
      const keys = JSON.parse(JSON.stringify(key).replace('"a"', `"${payload}"`));
      const waiting = queue.enqueueAndWait({ type: 'job', payload, removeOnDone: true, removeOnDead: true, ...keys }, { timeoutMs: 1 });
      await expect(waiting).rejects.toMatchObject({ code: 'not_finished', job: { payload, removeOnDone: true, removeOnDead: true } });
    }
    await queue.resume('default');
    await until(async () => (await queue.list()).jobs.every(({ payload }) => payload === null), 'the payloads to be removed');
    expect(runs).toBe(1);
  });

  it('does not enqueue a job again that it has joined and an operator has deleted', async () => {
    await queue.enqueue({ type: 'job', unique: { key: 'a' } });
    const { storage } = queue.internals;
    const enqueue = storage.enqueue.bind(storage);
    storage.enqueue = (...args) => enqueue(...args).finally(() => queue.purge({ type: 'job' }));
    const waiting = queue.enqueueAndWait({ type: 'job', unique: { key: 'a' } });
    await expect(waiting).rejects.toMatchObject({ code: 'not_found', job: { type: 'job' } });
    expect((await queue.list()).jobs).toEqual([]);
  });

  it('rejects with not_finished and its job in a shutdown', async () => {
    const waiting = queue.enqueueAndWait({ type: 'job', id: 'a' }).catch((error: unknown) => error);
    await stored();
    await queue.close();
    expect(await waiting).toMatchObject({ code: 'not_finished', job: { id: 'a' }, message: expect.stringContaining('shutting down') });
  });

  it.each(['storage_unavailable', 'forbidden'] as const)(
    'rejects with not_finished and its job if every read fails with %s',
    async (code) => {
      queue.internals.storage.get = () => Promise.reject(new OrchdError(code, 'no read'));
      const waiting = queue.enqueueAndWait({ type: 'job', id: 'a', payload: 1 }, { timeoutMs: 50 });
      await expect(waiting).rejects.toMatchObject({ code: 'not_finished', job: { id: 'a', payload: 1, state: 'ready' }, cause: { code } });
    },
  );

  it('works for a job whose metadata has no room for the mark', async () => {
    const meta = Object.fromEntries(Array.from({ length: 16 }, (_, i) => [`k${i}`, 'v']));
    await queue.resume('default');
    expect(await queue.enqueueAndWait({ type: 'job', meta, removeOnDone: true })).toBe(1);
    expect((await queue.list()).jobs).toEqual([]);
  });
});

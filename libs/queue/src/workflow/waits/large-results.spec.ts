import { jest } from '@jest/globals';
import { LIMITS } from '@orchd/storage';
import type { ChildOutcomes } from '../../handler/durable-context.js';
import { PoolFixture, until } from '../../worker-pool/pool.fixture.js';

const LARGE = 'x'.repeat(600_000);
/** One id is the start of the others. */
const IDS = ['page', 'page-2', 'page-3'];
const RESULTS = IDS.map((id) => id + LARGE);

type Reader = (children: ChildOutcomes) => Promise<unknown[]>;

const READERS: Record<string, Reader> = {
  'results()': (children) => children.results(),
  'for await': async (children) => {
    const results: unknown[] = [];
    for await (const { result } of children) results.push(result);
    return results;
  },
};

describe('the large results of children', () => {
  let f: PoolFixture;
  let read: Reader;
  let received: unknown[] | undefined;
  beforeEach(async () => {
    received = undefined;
    f = await PoolFixture.create();
    f.registry.register('page', ({ id }) => id + LARGE);
    f.registry.register('book', async (_, ctx) => {
      await ctx.waitForSignal('read');
      received = await read(ctx.outcomes());
    });
    f.pool.start();
    await f.queue.enqueue({ id: 'book', type: 'book', children: IDS.map((id) => ({ id, type: 'page' })) });
    await until(async () => (await f.record('book')).waitsFor === 'signal', 'the wait');
  });
  afterEach(() => f.close());

  describe.each(Object.entries(READERS))('in %s', (_, reader) => {
    beforeEach(() => {
      read = reader;
    });

    it('arrive whether a child exists, was deleted earlier, or is deleted just before its result is read', async () => {
      await f.queue.delete('page-3');
      const get = f.storage.get.bind(f.storage);
      jest.spyOn(f.storage, 'get').mockImplementation(async (id) => {
        if (id === 'page') await f.storage.deleteJob(id);
        return get(id);
      });
      await f.queue.signal('book', 'read');
      await f.inState('book', 'done');
      expect(received!.map((result, i) => result === RESULTS[i])).toEqual([true, true, true]);
    });

    it('make the parent dead if the storage has lost one', async () => {
      await f.queue.delete('page');
      const saved = f.storage.saved.bind(f.storage);
      jest.spyOn(f.storage, 'saved').mockImplementation((id, query) => saved(id, { ...query, maxBytes: LIMITS.savedBytes }));
      await f.queue.signal('book', 'read');
      expect((await f.inState('book', 'dead')).error!.message).toContain('the result of child page is lost');
      expect(received).toBeUndefined();
    });
  });

  it('are not loaded for a list, a timeline or a cancellation after they have moved', async () => {
    for (const id of IDS) await f.queue.delete(id);
    const saved = jest.spyOn(f.storage, 'saved');
    expect((await f.queue.saved('book', { of: 'outcomes' })).values).toMatchObject(
      IDS.map((name) => ({ name, value: null, omitted: true })),
    );
    await f.queue.timeline('book');
    await f.queue.cancel('book', { children: true });
    const pages = await Promise.all(saved.mock.results.map(({ value }) => value as ReturnType<typeof f.storage.saved>));
    expect(pages.flatMap(({ values }) => values).filter(({ state, text }) => state === 'done' && text !== null).length).toBe(0);
  });
});

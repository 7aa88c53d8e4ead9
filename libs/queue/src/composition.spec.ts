import { once } from 'node:events';
import { jest } from '@jest/globals';
import type { JobRequest } from './job/job-request.js';
import type { JobRequestOf } from './job/job-types.js';
import { QueueService } from './queue.service.js';
import { PoolFixture, turns, until } from './worker-pool/pool.fixture.js';

declare module './job/job-types.js' {
  interface JobTypes {
    'tree.count': { payload: { size: 'small' | 'large' }; result: number };
    'tree.name': { payload: string };
  }
}

const nested = (depth: number): JobRequest => (depth === 0 ? { type: 'job' } : { type: 'job', children: [nested(depth - 1)] });
const many = (length: number): JobRequest[] => Array.from({ length }, () => ({ type: 'job' }));

describe('enqueueing composed jobs', () => {
  let f: PoolFixture;
  beforeEach(async () => {
    f = await PoolFixture.create();
    f.handle('job');
  });
  afterEach(() => f.close());

  it('takes the limit of a string group from the handler', async () => {
    f.handle('export', { groupLimit: 1 });
    await f.enqueue('export', { group: 'acme' });
    const second = await f.queue.get(await f.enqueue('export', { group: 'acme' }));
    expect(second).toMatchObject({ state: 'delayed', waitsFor: 'group', group: { key: 'acme', limit: 1 } });
  });

  it('keeps long, ill-formed and reserved keys apart, and finds their holders', async () => {
    const hashed = (await f.record(await f.enqueue('job', { unique: { key: 'x'.repeat(300) } }))).unique!.key;
    const keys = ['x'.repeat(301), '\ud800', '\ud801', '\ufffd', hashed];
    const outcomes = await f.queue.enqueueMany(keys.map((key) => ({ type: 'job', unique: { key } })));
    expect(outcomes.filter(({ created }) => created)).toHaveLength(keys.length);
    for (const [i, key] of keys.entries()) expect((await f.queue.getByKey('job', key))?.id).toBe(outcomes[i]!.id);
    expect(await f.queue.getByKey('job', 'free')).toBeNull();
  });

  it('warns once that debounced jobs with their own group can overlap', async () => {
    const debounce = { key: 'doc', ms: 100 };
    const warnings: string[] = [];
    const queue = new QueueService(f.storage, f.registry, {
      log: { debug: () => undefined, warn: (text) => warnings.push(text), error: () => undefined },
    });
    await queue.enqueue({ type: 'job', debounce });
    expect(warnings).toEqual([]);
    for (const key of ['north', 'south']) await queue.enqueue({ type: 'job', debounce, group: { key, limit: 3 } });
    expect(warnings).toEqual([expect.stringContaining("debounced 'job' jobs have their own group")]);
  });

  it('debounces to the last payload, in a group that no user key can join', async () => {
    const debounce = { key: 'doc', ms: 100, maxMs: 150 };
    const id = await f.enqueue('job', { payload: 1, debounce });
    f.clock.advance(90);
    expect(await f.queue.enqueue({ type: 'job', payload: 2, debounce })).toMatchObject({ id, created: false });
    const job = (await f.queue.getByKey('job', 'doc'))!;
    expect(job).toMatchObject({ payload: 2, runAt: job.createdAt + 150, group: { limit: 1 } });
    expect((await f.record(await f.enqueue('job', { group: job.group }))).group!.key).not.toBe(job.group!.key);
  });

  it('returns one outcome per top-level request, and repeats a tree whatever its meta', async () => {
    const tree = (trace: string): JobRequest => ({ type: 'job', dedupeKey: 'k', children: [nested(1), { type: 'job', meta: { trace } }] });
    const [first, plain, ...rest] = await f.queue.enqueueMany([tree('a'), { type: 'job', children: [] }]);
    expect([first!.state, plain!.state, rest]).toEqual(['delayed', 'ready', []]);
    expect(await f.queue.get(first!.id)).toMatchObject({ waitsFor: 'children', childCounts: { open: 2, done: 0 } });
    expect(await f.queue.enqueue(tree('b'))).toMatchObject({ id: first!.id, created: false });
    await expect(f.queue.enqueue({ ...tree('a'), children: many(1) })).rejects.toMatchObject({ code: 'conflict' });
    expect(f.queue.processStats().submitted).toBe(5);
  });

  it('accepts 100 levels and 9,999 children', async () => {
    await f.queue.enqueue(nested(100));
    await f.enqueue('job', { children: many(9999) });
    expect(await f.storage.counts()).toMatchObject({ delayed: 101, ready: 10_000 });
  });

  const cycle = { type: 'job', id: 'cycle', children: [] as JobRequest[] };
  cycle.children.push(cycle);
  it.each<[string, object]>([
    ['group', { group: 'acme' }],
    ['group.key', { group: { key: '', limit: 1 } }],
    ['group.max', { group: { key: 'a', limit: 1, max: 1 } }],
    ['unique', { unique: { key: 'a' }, id: 'a' }],
    ['unique.until', { unique: { key: 'a', until: 'done' } }],
    ['debounce', { debounce: { key: 'a', ms: 1 }, delayMs: 1 }],
    ['debounce.maxMs', { debounce: { key: 'a', ms: 10, maxMs: 5 } }],
    ['childrenTimeoutMs', { childrenTimeoutMs: 5 }],
    ['children', { children: many(1), delayMs: 5 }],
    ['children', { children: many(10_000) }],
    ['children[0]', { children: [null] }],
    ['children[0].payload', { id: 'a', children: [{ type: 'job', payload: 1n }] }],
    ['children[0].debounce', { children: [{ type: 'job', debounce: { key: 'a', ms: 1 } }] }],
    ['children[1].priority', { children: [nested(2), { type: 'job', priority: 10 }] }],
    ['children[2].group.limit', { children: [...many(2), { type: 'job', group: { key: 'a', limit: 0 } }] }],
    [`${'children[0].'.repeat(100)}children`, cycle],
  ])('rejects a bad request and stores nothing (%#)', async (field, options) => {
    const request = { type: 'job', ...options };
    await expect(f.queue.enqueue(request)).rejects.toMatchObject({ code: 'invalid_argument', field });
    await expect(f.queue.enqueueMany([nested(1), request])).rejects.toMatchObject({ field: `jobs[1].${field}` });
    expect((await f.queue.list()).jobs).toEqual([]);
  });

  it.each(Object.entries({ group: { key: 'a', limit: 1 }, unique: { key: 'a' }, debounce: { key: 'a', ms: 1 }, children: many(1) }))(
    'rejects %s on a storage without the capability',
    async (field, value) => {
      f.storage.keepOnlyCore();
      await expect(f.enqueue('job', { [field]: value })).rejects.toMatchObject({ field, message: expect.stringContaining('not support') });
    },
  );

  it('checks the payloads of children at compile time', async () => {
    for (const type of ['tree.count', 'tree.name']) f.handle(type);
    const { queue } = f;
    const name = { type: 'tree.name', payload: 'a' } as const;
    await queue.enqueue({ type: 'job', children: [name, { type: 'job', children: [{ type: 'tree.count', payload: { size: 'small' } }] }] });
    // @ts-expect-error the payload belongs to the other type
    await queue.enqueue({ type: 'job', children: [name, { type: 'tree.count', payload: 'a' }] });
    // @ts-expect-error a grandchild lacks its payload
    await queue.enqueue({ type: 'job', children: [{ type: 'job', children: [{ type: 'tree.name' }] }] });
    // @ts-expect-error the payload is not a string
    await queue.enqueueMany([{ type: 'job', children: [{ type: 'tree.name', payload: 1 }] }]);
    const forward = <T extends string, P>(request: JobRequestOf<T, P>) =>
      queue.enqueueMany([request as JobRequest]).then(() => queue.enqueue(request));
    const forwardMany = <T extends readonly string[]>(requests: { readonly [I in keyof T]: JobRequestOf<T[I]> }) =>
      queue.enqueueMany(requests);
    await Promise.all([forward(name), forwardMany([name])]);
    expect(queue.processStats().submitted).toBe(15);
  });

  it('lists the outcomes and open children, and cancels descendants even below a finished child', async () => {
    const child = (id: string, children?: JobRequest[]): JobRequest => ({ type: 'job', id, children });
    await f.queue.enqueue(child('root', [child('a'), child('b', [child('b1')]), child('c', many(250))]));
    const [a] = await f.storage.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 1000 });
    await f.storage.ack(a!, '{"n":1}');
    await f.queue.cancel('b');
    expect((await f.queue.saved('root', { of: 'outcomes' })).values).toEqual([
      { name: 'a', kind: 'child', state: 'done', value: { n: 1 }, error: null },
      { name: 'b', kind: 'child', state: 'cancelled', value: null, error: null },
    ]);
    expect((await f.queue.saved('root', { of: 'open' })).values).toMatchObject([{ name: 'c', state: 'delayed' }]);
    expect(await f.queue.cancel('root', { children: true })).toMatchObject({ state: 'cancelled', childCounts: { open: 0, cancelled: 2 } });
    expect(await f.storage.counts()).toMatchObject({ ready: 0, delayed: 0, done: 1, cancelled: 254 });
    await expect(f.queue.cancel('missing', { children: true })).rejects.toMatchObject({ code: 'not_found' });
  });
});

describe('cancelling a tree', () => {
  it('starts no waiting child on the worker of a running one', async () => {
    const f = await PoolFixture.create({ workers: 2 });
    const started: string[] = [];
    f.registry.register('job', async ({ id }, { signal }) => {
      started.push(id);
      await once(signal, 'abort');
      signal.throwIfAborted();
    });
    const { id } = await f.queue.enqueue({ type: 'job', children: many(250) });
    f.pool.start();
    await until(() => started.length === 2, 'two children to run');
    // A server needs time for each page, in which the workers continue.
    const saved = f.storage.saved.bind(f.storage);
    jest.spyOn(f.storage, 'saved').mockImplementation((...args) => turns(10).then(() => saved(...args)));
    await f.queue.cancel(id, { children: true });
    expect([started.length, (await f.storage.counts()).cancelled]).toEqual([2, 251]);
    await f.close();
  });
});

describe('maxActive', () => {
  it('limits the active jobs of a queue, and needs the capability', async () => {
    const f = await PoolFixture.create({ queues: { default: { workers: 4, maxActive: 2 } } });
    f.handle('job');
    await f.queue.enqueueMany(many(3));
    const { capabilities } = f.storage;
    f.storage.capabilities = { ...capabilities, groups: false };
    expect(() => f.pool.start()).toThrow('queues.default.maxActive: ');
    f.storage.capabilities = capabilities;
    f.pool.start();
    (await f.entry(2)).resolve();
    await f.entry(3);
    expect(f.mostBusy).toBe(2);
    await f.close();
  });
});

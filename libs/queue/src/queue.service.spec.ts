import type { JobRecord, NewJob } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { HandlerRegistry } from './handler/handler.registry.js';
import type { QueueOptions } from './queue-options.js';
import { QueueService } from './queue.service.js';
import { PoolFixture } from './worker-pool/pool.fixture.js';

describe('QueueService', () => {
  let storage: MemoryStorageAdapter;
  let registry: HandlerRegistry;
  let queue: QueueService;

  beforeEach(async () => {
    storage = new MemoryStorageAdapter();
    await storage.open();
    registry = new HandlerRegistry();
    queue = new QueueService(storage, registry);
  });

  afterEach(() => storage.close());

  const record = async (id: string): Promise<JobRecord> => (await storage.get(id))!;

  it('returns the ID, state, queue and type of an enqueued job', async () => {
    const { id, ...rest } = await queue.enqueue({ type: 'mail' });
    expect(id).toMatch(/^[0-9a-f-]{36}$/);
    expect(rest).toEqual({ state: 'ready', queue: 'default', type: 'mail', created: true });
    expect(await queue.enqueue({ type: 'mail', queue: 'slow', delayMs: 1000 })).toMatchObject({ state: 'delayed', queue: 'slow' });
  });

  it.each([null, true, 0, '', 'text', [1, { a: [] }], { deep: { er: null } }])('returns the payload %j unchanged', async (payload) => {
    const { id } = await queue.enqueue({ type: 'mail', payload });
    expect((await queue.get(id))!.payload).toEqual(payload);
  });

  it('accepts a timestamp as milliseconds, as a Date and as a string', async () => {
    const at = new Date(Date.UTC(2090, 0, 1));
    for (const runAt of [at, at.getTime(), at.toISOString()]) {
      const { id } = await queue.enqueue({ type: 'mail', runAt });
      expect(await queue.get(id)).toMatchObject({ state: 'delayed', runAt: at.getTime() });
    }
  });

  it('rejects the transaction option if the storage does not support it, and creates no job', async () => {
    const transaction = { query: () => Promise.resolve([]) };
    const refusal = { code: 'invalid_argument', field: 'transaction', message: expect.stringContaining('the storage memory has none') };
    await expect(queue.enqueue({ type: 'mail' }, { transaction })).rejects.toMatchObject(refusal);
    await expect(queue.enqueueMany([{ type: 'mail' }, { type: 'mail' }], { transaction })).rejects.toMatchObject(refusal);
    expect((await queue.list()).jobs).toEqual([]);
  });

  it('treats a missing payload as null', async () => {
    const { id } = await queue.enqueue({ type: 'mail' });
    expect((await queue.get(id))!.payload).toBeNull();
  });

  it('keeps payload members that are named like those of Object.prototype, and is not affected by them', async () => {
    const payload = JSON.parse('{"__proto__":{"x":1},"constructor":2}') as object;
    const { id } = await queue.enqueue({ type: 'constructor', payload });
    expect(JSON.stringify((await queue.get<object>(id))!.payload)).toBe('{"__proto__":{"x":1},"constructor":2}');
    expect(({} as { x?: number }).x).toBeUndefined();
  });

  const circular: { self?: unknown } = {};
  circular.self = circular;
  it.each([
    ['payload', () => 1],
    ['payload', new Map()],
    ['payload.n', { n: 1n }],
    ['payload.boxed', { boxed: Object(NaN) as object }],
    ['payload.cart', { cart: Object.assign(new Map([[1, 2]]), { owner: 'ada' }) }],
    ['payload.items[3].at', { items: [1, 2, 3, { at: new Date('never') }] }],
    ['payload.self', circular],
  ])('rejects a value that is not JSON-serializable, with its path: %s', async (field, payload) => {
    await expect(queue.enqueue({ type: 'mail', payload })).rejects.toMatchObject({ code: 'invalid_argument', field });
    await expect(queue.enqueueMany([{ type: 'mail' }, { type: 'mail', payload }])).rejects.toMatchObject({ field: `jobs[1].${field}` });
    expect((await storage.counts()).ready).toBe(0);
  });

  it.each<[string, unknown]>([
    ['id', '__proto__'],
    ['type', ''],
    ['type', undefined],
    ['delay', 1000],
    ['attempts', 3],
    ['queue', 'a b'],
    ['priority', 10],
    ['delayMs', NaN],
    ['delayMs', '5'],
    ['runAt', 1_893_456_000],
    ['maxAttempts', 0],
    ['maxAttempts', '3'],
    ['maxRequeues', 1001],
    ['timeoutMs', NaN],
    ['dedupeKey', ''],
    ['backoff.capMs', { capMs: -1 }],
  ])('rejects an invalid %s and reports the field', async (field, value) => {
    const request = { type: 'mail', [field.split('.')[0]!]: value };
    await expect(queue.enqueue(request)).rejects.toMatchObject({ code: 'invalid_argument', field });
    await expect(queue.enqueueMany([request])).rejects.toMatchObject({ field: `jobs[0].${field}` });
    await expect(queue.enqueueMany([{ type: 'mail' }, request])).rejects.toMatchObject({ field: `jobs[1].${field}` });
  });

  it('defaults to 12 attempts, 10 requeues and a backoff from 1 s to an hour', async () => {
    const { id } = await queue.enqueue({ type: 'mail' });
    expect(await record(id)).toMatchObject({ maxAttempts: 12, maxRequeues: 10, backoff: { baseMs: 1000, capMs: 3_600_000 }, priority: 5 });
  });

  it('lets request options override handler options, and handler options override module options', async () => {
    queue = new QueueService(storage, registry, { maxAttempts: 7, maxRequeues: 8, retryBaseMs: 9, retryCapMs: 100 });
    registry.register('mail', () => null, { queue: 'mails', maxAttempts: 2, backoff: { baseMs: 1 } });
    const plain = await queue.enqueue({ type: 'other' });
    expect(await record(plain.id)).toMatchObject({ queue: 'default', maxAttempts: 7, maxRequeues: 8, backoff: { baseMs: 9, capMs: 100 } });
    const mail = await queue.enqueue({ type: 'mail' });
    expect(await record(mail.id)).toMatchObject({ queue: 'mails', maxAttempts: 2, maxRequeues: 8, backoff: { baseMs: 1, capMs: 100 } });
    const own = await queue.enqueue({ type: 'mail', queue: 'default', maxAttempts: 3, backoff: { capMs: 50 } });
    expect(await record(own.id)).toMatchObject({ queue: 'default', maxAttempts: 3, backoff: { baseMs: 1, capMs: 50 } });
  });

  it.each([{ maxAttempts: 0 }, { maxRequeues: -1 }, { retryBaseMs: 0.5 }, { retryCapMs: NaN }, { attempts: 3 } as QueueOptions])(
    'rejects the options %j and reports the field',
    (options) => {
      const [field] = Object.keys(options);
      expect(() => new QueueService(storage, registry, options)).toThrow(expect.objectContaining({ code: 'invalid_argument', field }));
    },
  );

  describe('repeated requests', () => {
    it('create one job if the ID or key and all other fields are equal, in any member order', async () => {
      const first = await queue.enqueue({ type: 'mail', payload: { a: 1, b: 2 }, dedupeKey: 'k' });
      const second = await queue.enqueue({ dedupeKey: 'k', payload: { b: 2, a: 1 }, type: 'mail' });
      expect(second).toEqual({ ...first, created: false });
      expect((await queue.stats()).submitted).toBe(1);
    });

    it('conflict if anything differs, even a default value that is spelled out', async () => {
      await queue.enqueue({ type: 'mail', id: 'one' });
      await expect(queue.enqueue({ type: 'mail', id: 'one', priority: 5 })).rejects.toMatchObject({ code: 'conflict' });
    });

    it('are compared in the form that their sender wrote, if that is provided', async () => {
      const sentAs = { work_ms: 20 };
      await queue.enqueue({ type: 'simulated', payload: { work_ms: 20 }, id: 'one' }, { sentAs });
      expect(await queue.enqueue({ type: 'simulated', payload: { work_ms: 20, fail_prob: 0 }, id: 'one' }, { sentAs })).toMatchObject({
        created: false,
      });
      await queue.enqueueMany([{ type: 'a', id: 'two' }], { sentAs: [sentAs] });
      expect(await queue.enqueueMany([{ type: 'a', id: 'two', priority: 1 }], { sentAs: [sentAs] })).toMatchObject([{ created: false }]);
    });

    it('are not fingerprinted if they have neither an ID nor a key', async () => {
      const seen: NewJob[] = [];
      const enqueue = storage.enqueue.bind(storage);
      storage.enqueue = (jobs) => {
        seen.push(...jobs);
        return enqueue(jobs);
      };
      await queue.enqueue({ type: 'mail' });
      expect(seen[0]!.fingerprint).toBeUndefined();
    });
  });

  it('accepts a batch atomically, in the order of the requests', async () => {
    await expect(queue.enqueueMany([{ type: 'a' }, { type: '' }])).rejects.toMatchObject({ code: 'invalid_argument' });
    expect((await queue.stats()).counts.ready).toBe(0);
    const outcomes = await queue.enqueueMany([{ type: 'a' }, { type: 'b' }, { type: 'a' }]);
    expect(outcomes.map(({ type }) => type)).toEqual(['a', 'b', 'a']);
    expect(await queue.stats()).toMatchObject({ submitted: 3, counts: { ready: 3 } });
  });

  it('returns no jobs for an empty batch', async () => {
    expect(await queue.enqueueMany([])).toEqual([]);
  });

  it('reads, lists, cancels and redrives by id', async () => {
    expect(await queue.get('nobody')).toBeNull();
    await expect(queue.cancel('nobody')).rejects.toMatchObject({ code: 'not_found' });
    const { id } = await queue.enqueue({ type: 'a', payload: [1] });
    expect((await queue.list({ state: 'ready' })).jobs).toMatchObject([{ id, payload: [1] }]);
    await expect(queue.retry(id)).rejects.toMatchObject({ code: 'not_dead' });
    expect(await queue.cancel(id)).toMatchObject({ id, state: 'cancelled', payload: [1] });
    await expect(queue.cancel(id)).rejects.toMatchObject({ code: 'already_finished' });
  });

  it('reports no workers in a process without any, and accepts every queue and type', async () => {
    await queue.enqueue({ type: 'whatever', queue: 'anywhere' });
    expect(await queue.stats()).toEqual({
      counts: { delayed: 0, ready: 1, active: 0, done: 0, dead: 0, cancelled: 0 },
      submitted: 1,
      retried: 0,
      requeued: 0,
      staleRejected: 0,
      workers: { configured: 0, healthy: 0, busy: 0, replaced: 0, zombies: 0, longestRunMs: 0 },
    });
  });

  it('accepts no job after shutdown has started if the storage would lose it', async () => {
    queue.onModuleDestroy();
    expect(queue.draining).toBe(true);
    await expect(queue.enqueue({ type: 'a' })).rejects.toMatchObject({ code: 'draining' });
  });

  it('accepts jobs during a shutdown until a persistent storage is closed', async () => {
    Object.assign(storage, { capabilities: { ...storage.capabilities, persistent: true } });
    queue.onModuleDestroy();
    expect(await queue.enqueue({ type: 'a' })).toMatchObject({ created: true });
    await storage.close();
    await expect(queue.enqueue({ type: 'a' })).rejects.toMatchObject({ code: 'draining' });
  });

  describe('in a process with workers', () => {
    let fixture: PoolFixture;

    beforeEach(async () => {
      fixture = await PoolFixture.create({ queues: { default: 1, mail: 1 } });
      fixture.handle('job');
    });
    afterEach(() => fixture.close());

    it('rejects queues that no worker serves', async () => {
      await expect(fixture.queue.enqueue({ type: 'job', queue: 'other' })).rejects.toMatchObject({
        code: 'invalid_argument',
        field: 'queue',
      });
      await fixture.queue.enqueue({ type: 'job', queue: 'mail' });
    });

    it('rejects types without a handler', async () => {
      await expect(fixture.queue.enqueue({ type: 'other' })).rejects.toMatchObject({ code: 'invalid_argument', field: 'type' });
      await expect(fixture.queue.enqueue({ type: 'toString' })).rejects.toMatchObject({ code: 'invalid_argument', field: 'type' });
    });
  });
});

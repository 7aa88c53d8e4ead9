import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { HandlerRegistry, QueueService, WorkerPool, type WorkflowContext, type Job, type JobRequest } from 'orchd/queue';
import { createStorage, type StorageAdapter, type StorageSettings } from 'orchd/storage';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

const HOUR = 3_600_000;
const TIMED_OUT = { timedOut: true };
const received = (value: unknown): object => ({ timedOut: false, value });
const ignore = (): void => undefined;

let storage: StorageAdapter;
let queue: QueueService;
let handler: (ctx: WorkflowContext) => unknown;
let id: string;
let jobs = 0;

/** Starts one queue for all tests of the enclosing block. */
function useQueue(settings: () => StorageSettings): void {
  let pool: WorkerPool;
  beforeAll(async () => {
    storage = await createStorage({ ...settings(), warn: ignore });
    await storage.open();
    const registry = new HandlerRegistry();
    registry.register('main', (_, ctx) => handler(ctx));
    registry.register('other', ignore);
    pool = new WorkerPool(storage, registry, { log: { debug: ignore, warn: ignore, error: ignore } });
    queue = new QueueService(storage, registry, {}, pool);
    pool.start();
  });
  beforeEach(() => {
    id = `job-${++jobs}`;
  });
  afterEach(() => {
    jest.restoreAllMocks();
  });
  afterAll(async () => {
    queue.onModuleDestroy();
    await pool.finish();
    await storage.close();
  });
}

async function start(handle: typeof handler, request: Partial<JobRequest> = {}): Promise<void> {
  handler = handle;
  await queue.enqueue({ id, type: 'main', maxAttempts: 1, ...request });
}

const result = (): Promise<unknown> => queue.result(id, { timeoutMs: 120_000 });

/** Resolves with the job once it is waiting after this many starts. */
async function waiting(starts = 1): Promise<Job> {
  const job = await eventually(`a wait after ${starts} starts`, async () => {
    const found = (await queue.get(id))!;
    return found.state !== 'active' && found.starts >= starts && found;
  });
  expect(job).toMatchObject({ state: 'delayed', starts });
  return job;
}

/** Runs `act` just before the next call of a storage method. */
function before(method: 'save' | 'release', act: () => Promise<unknown>): void {
  const original = storage[method].bind(storage) as (...args: unknown[]) => Promise<void>;
  jest.spyOn(storage, method).mockImplementationOnce((...args: unknown[]) => act().then(() => original(...args)));
}

/** Takes the job from its worker, so that the storage rejects the rest of the delivery as if the process had died. */
async function crash(): Promise<void> {
  await storage.requeue((await storage.get(id))!, 'lease_expired');
}

const waitOnce = (ctx: WorkflowContext) => ctx.waitForSignal('go', { timeoutMs: HOUR });
/** Shows whether a signal of the name is left. */
const waitForRest = (ctx: WorkflowContext) => ctx.waitForSignal('rest', { signal: 'go', timeoutMs: 0 });
const waitTwice = async (ctx: WorkflowContext) => [await waitOnce(ctx), await waitForRest(ctx)];

function itDeliversSignals(): void {
  it('keeps signals that arrive before the first run, in order and without repeats', async () => {
    await start(waitTwice, { delayMs: HOUR });
    expect([await queue.signal(id, 'go', 1, { key: 'a' }), await queue.signal(id, 'go', 9, { key: 'a' })]).toEqual([
      { created: true },
      { created: false },
    ]);
    await queue.signal(id, 'go', 2);
    expect((await queue.get(id))!.state).toBe('delayed');
    await queue.runNow(id);
    expect([await result(), (await queue.get(id))!.starts]).toEqual([[received(1), received(2)], 1]);
    expect(await queue.signal(id, 'go', 1, { key: 'a' })).toEqual({ created: false });
    await expect(queue.signal(id, 'go')).rejects.toMatchObject({ code: 'already_finished' });
  });

  it('lists a job as retrying during the backoff of a step, but not during the wait that follows', async () => {
    let calls = 0;
    const ship = () => ++calls > 1 || Promise.reject(new Error('503'));
    const retrying = async () => (await queue.search({ retrying: true, error: '503' })).jobs.map((job) => job.id);
    await start((ctx) => ctx.step('ship', ship, { maxAttempts: 2, backoff: { delayMs: HOUR } }).then(() => waitOnce(ctx)));
    await waiting();
    expect(await retrying()).toEqual([id]);
    await queue.runNow(id);
    await waiting(2);
    expect(await retrying()).toEqual([]);
  });

  it('takes a signal that arrives while the handler is running', async () => {
    await start((ctx) => queue.signal(id, 'go', 1).then(() => waitTwice(ctx)));
    expect(await result()).toEqual([received(1), TIMED_OUT]);
  });

  it.each(['save', 'release'] as const)('notices a signal that arrives just before the %s of its wait', async (method) => {
    before(method, () => queue.signal(id, 'go', 1));
    await start(waitTwice);
    expect([await result(), (await queue.get(id))!.starts]).toEqual([[received(1), TIMED_OUT], 2]);
  });

  it('wakes only for the awaited name, and never from a sleep', async () => {
    await start(async (ctx) => [await waitOnce(ctx), await ctx.sleep('nap', HOUR), await waitForRest(ctx)]);
    expect(await waiting()).toMatchObject({ waitsFor: 'signal', awaitedSignal: 'go', attempts: 0 });
    await queue.signal(id, 'stop');
    expect(await queue.get(id)).toMatchObject({ state: 'delayed', starts: 1 });
    await queue.signal(id, 'go', 1);
    await waiting(2);
    await queue.signal(id, 'go', 2);
    expect(await queue.get(id)).toMatchObject({ state: 'delayed', starts: 2 });
    await queue.runNow(id);
    expect([await result(), (await queue.get(id))!.starts]).toEqual([[received(1), null, received(2)], 3]);
  });

  it('leaves a signal for the next wait if it arrives while the timeout is being saved', async () => {
    await start(waitTwice);
    await waiting();
    before('save', () => queue.signal(id, 'go', 1));
    await queue.runNow(id);
    expect(await result()).toEqual([TIMED_OUT, received(1)]);
  });

  it('times out if the signal is late, although no worker has noticed the timeout yet', async () => {
    before('release', () => queue.pause('default'));
    await start(async (ctx) => [await ctx.waitForSignal('go', { timeoutMs: 1 }), await waitForRest(ctx)]);
    await eventually('the release', async () => (await queue.get(id))!.releases === 1);
    const { until } = (await queue.saved(id, { of: 'steps' })).values[0]!.value as { until: number };
    await eventually('the timeout', async () => (await storage.wallTime()) > until + 1);
    await queue.signal(id, 'go', 1);
    await queue.resume('default');
    expect(await result()).toEqual([TIMED_OUT, received(1)]);
  });

  it('takes a signal once after a crash between reading it and saving the step', async () => {
    await start(waitTwice);
    await waiting();
    before('save', crash);
    await queue.signal(id, 'go', 1);
    expect([await result(), (await queue.get(id))!.requeues]).toEqual([[received(1), TIMED_OUT], 1]);
  });

  it('waits again, with the same timeout, after a crash between saving the wait and releasing the job', async () => {
    let saved: unknown;
    const savedUntil = async () => ((await queue.saved(id, { of: 'steps' })).values[0]!.value as { until: number }).until;
    before('release', async () => {
      saved = await savedUntil();
      await crash();
    });
    await start(waitTwice);
    expect([(await waiting(2)).waitsFor, await savedUntil()]).toEqual(['signal', saved]);
    await queue.signal(id, 'go', 1);
    expect(await result()).toEqual([received(1), TIMED_OUT]);
  });

  it('keeps its signals and its wait through an update, a cancellation and a retry', async () => {
    await start(async (ctx) => [await waitOnce(ctx), await ctx.waitForSignal('early')]);
    await waiting();
    await queue.signal(id, 'early', 2);
    expect(await queue.update(id, { payload: 'new', priority: 9 })).toMatchObject({ waitsFor: 'signal' });
    await queue.cancel(id);
    await expect(queue.signal(id, 'go')).rejects.toMatchObject({ code: 'already_finished' });
    await queue.retry(id);
    await waiting();
    await queue.signal(id, 'go', 1);
    expect(await result()).toEqual([received(1), received(2)]);
  });

  it('replays a large signal, and takes one that was sent to the dead job, after a retry', async () => {
    const large = 'x'.repeat(65_534);
    let isFixed = false;
    await start(async (ctx) => {
      const first = await waitOnce(ctx);
      if (!isFixed) throw new Error('broken');
      return [first, await waitForRest(ctx)];
    });
    await queue.signal(id, 'go', large);
    await expect(result()).rejects.toThrow('broken');
    await queue.signal(id, 'go', 2);
    isFixed = true;
    await queue.retry(id);
    expect(await result()).toEqual([received(large), received(2)]);
  });

  it.each(['deleted', 'removed', 'emptied'])('passes no signal on to a new job with the id of one that was %s', async (how) => {
    await start(waitOnce, { removeOnDone: true, dedupeKey: how === 'emptied' ? id : undefined });
    await waiting();
    await queue.signal(id, 'unused');
    await (how === 'deleted' ? queue.delete(id) : queue.signal(id, 'go').then(result));
    await expect(queue.signal(id, 'go')).rejects.toMatchObject({ code: how === 'emptied' ? 'already_finished' : 'not_found' });
    expect(await storage.signals(id)).toEqual([]);
    await queue.delete(id);
    await start((ctx) => ctx.waitForSignal('unused', { timeoutMs: 0 }));
    expect(await result()).toEqual(TIMED_OUT);
  });

  it('keeps the slot of a group of 1, and does not hold up untilEmpty', async () => {
    const group = { key: id, limit: 1 };
    await start(waitOnce, { group });
    await waiting();
    const next = await queue.enqueue({ type: 'other', group });
    await queue.untilEmpty();
    expect(await queue.get(next.id)).toMatchObject({ waitsFor: 'group' });
    await queue.signal(id, 'go', 1);
    await queue.untilEmpty();
    expect([(await queue.get(id))!.result, (await queue.get(next.id))!.state]).toEqual([received(1), 'done']);
  });

  it('gives each of many concurrent signals to exactly one wait, in the order of each sender', async () => {
    const values = Array.from({ length: 20 }, (_, i) => i);
    await start((ctx) => Promise.all(values.map(async (i) => (await ctx.waitForSignal(`go-${i}`, { signal: 'go' })).value)));
    await Promise.all(
      [values.slice(0, 10), values.slice(10)].map(async (ofSender) => {
        for (const value of ofSender) await queue.signal(id, 'go', value);
      }),
    );
    const taken = (await result()) as number[];
    expect([...taken.filter((value) => value < 10), ...taken.filter((value) => value >= 10)]).toEqual(values);
  });
}

describe('signals in memory', () => {
  useQueue(() => ({ storage: 'memory' }));
  itDeliversSignals();
});

describe('signals on the WAL', () => {
  const folders = new ServiceFixture('file');

  // The hooks of an inner block run first, so the queue is closed before its directory is deleted.
  describe('with a queue', () => {
    useQueue(() => ({ storage: 'wal', dataDir: folders.folder() }));
    itDeliversSignals();
  });
});

describeWith([REDIS], 'signals on Redis', () => {
  const redis = new RedisFixture();
  useQueue(() => ({ storage: 'redis', redisUrl: redis.server.url }));
  itDeliversSignals();
});

describePostgres('signals on PostgreSQL', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());

  describe('with a queue', () => {
    useQueue(() => ({ storage: 'postgres', postgresUrl: server.url() }));
    itDeliversSignals();

    it('delivers only the signal of a committed transaction, even if the job started to wait in the meantime', async () => {
      const transaction = new pg.Client({ connectionString: server.url() });
      await transaction.connect();
      try {
        await start(waitTwice, { delayMs: HOUR });
        await transaction.query('BEGIN');
        await queue.signal(id, 'go', 'rolled back', { transaction });
        await transaction.query('ROLLBACK');
        await transaction.query('BEGIN');
        await queue.signal(id, 'go', 'committed', { transaction });
        await queue.runNow(id);
        await waiting();
        await transaction.query('COMMIT');
        expect(await result()).toEqual([received('committed'), TIMED_OUT]);
      } finally {
        await transaction.end();
      }
    });
  });
});

import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { createQueue, type CreateQueueOptions, type Job, type Queue, type StorageSettings } from 'orchd';
import pg from 'pg';
import { silentLog } from '../../libs/queue/src/logging/log.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { describeWith, eventually } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { HISTORY, importRelease } from '../harness/releases.js';

jest.setTimeout(300_000);

/** The proxy recognizes the call under test by this name. */
const MARK = 'interrupted';
const JOB = { type: MARK, queue: 'default' };
const UNKNOWN = { code: 'outcome_unknown' };

function itResends(storage: 'redis' | 'postgres', start: () => Promise<RedisServer | PostgresServer>): void {
  const queues: Queue[] = [];
  let server: RedisServer | PostgresServer;
  let proxy: TcpProxy;
  let direct: Queue;
  let tests = 0;

  const at = ({ port }: { port: number }): StorageSettings =>
    storage === 'redis'
      ? { storage, redisUrl: `redis://127.0.0.1:${port}`, redisPrefix: `test_${tests}` }
      : { storage, postgresUrl: `postgres://postgres@127.0.0.1:${port}/postgres?query_timeout=5000`, postgresSchema: `test_${tests}` };

  async function open(options: CreateQueueOptions, create = createQueue): Promise<Queue> {
    queues.push(await create({ log: silentLog, outageWaitMs: 3_600_000, ...options }));
    return queues.at(-1)!;
  }

  const producer = (options: CreateQueueOptions = {}) => open({ ...at(proxy), resendEnqueues: true, ...options });
  const stored = async () => (await direct.list({ type: MARK })).jobs;

  /** Holds the reply that confirms the next marked call, and breaks the connection after `meanwhile`. */
  async function loseReply<T>(call: () => Promise<T>, meanwhile?: () => Promise<unknown>, isInTransaction = false): Promise<T> {
    const marked = new Set<number>();
    proxy.hold(({ kind, text, connection }) => {
      if (kind === 'request' && text.includes(MARK)) marked.add(connection);
      // In a transaction that orchd has opened on PostgreSQL, only the reply to the commit confirms the call.
      const confirms = kind === 'reply' && !text.includes('NOSCRIPT') && (isInTransaction || !text.endsWith('Z\0\0\0\x05T'));
      return confirms && marked.has(connection) && !proxy.isHolding;
    });
    const breaking = eventually('the reply', () => proxy.isHolding).then(meanwhile);
    return (await Promise.all([call(), breaking.then(() => proxy.discard())]))[0];
  }

  beforeAll(async () => {
    server = await start();
  });
  afterAll(() => server.stop());
  beforeEach(async () => {
    tests++;
    proxy = await TcpProxy.before(server.port);
    direct = await open(at(server));
  });
  afterEach(async () => {
    await Promise.all(queues.splice(0).map((queue) => queue.close()));
    await proxy.close();
  });

  it('recognizes the jobs whose reply was lost, and the last release runs each of them once', async () => {
    const web = await producer();
    const requests = [
      {},
      { dedupeKey: 'key' },
      { group: { key: 'g', limit: 1 } },
      { children: [{ ...JOB, children: [JOB] }] },
      { id: 'own' },
    ];
    const outcomes = await loseReply(() => web.enqueueMany(requests.map((request) => ({ ...JOB, ...request }))));
    expect(outcomes.map(({ created }) => created)).toEqual([true, true, true, true, false]);
    const runs: string[] = [];
    const handlers = { [MARK]: { handle: ({ id }: Job) => runs.push(id) } };
    await (await open({ ...at(server), handlers }, (await importRelease()).createQueue)).untilEmpty();
    expect(runs).toHaveLength(7);
    expect(runs).toEqual(expect.arrayContaining(outcomes.map(({ id }) => id)));
  });

  it("reports a resent family with each job's own id", async () => {
    const { storage: adapter } = (await producer()).internals;
    const family = [
      { id: 'parent', forChildren: true },
      { id: 'child', parent: 'parent' },
    ].map((job) => ({ ...JOB, payload: '1', ...job }));
    expect(await loseReply(() => adapter.enqueue(family))).toMatchObject([
      { id: 'parent', state: 'delayed', created: true },
      { id: 'child', state: 'ready', created: true },
    ]);
    await expect(adapter.enqueue(family)).rejects.toMatchObject({ code: 'conflict' });
  });

  it('still reports the job of an earlier call as a repeat', async () => {
    const web = await producer();
    const { id } = await direct.enqueue({ ...JOB, dedupeKey: 'key' });
    expect(await loseReply(() => web.enqueue({ ...JOB, dedupeKey: 'key' }))).toMatchObject({ id, created: false });
  });

  it('stores one job if the first send arrives after the second', async () => {
    const web = await producer();
    await web.enqueue({ ...JOB, type: 'warm-up' });
    proxy.hold(({ text }) => text.includes(MARK) && !proxy.isHolding);
    expect(await web.enqueue(JOB)).toMatchObject({ created: true });
    await proxy.deliver();
    expect(await direct.counts('default')).toMatchObject({ ready: 2 });
  });

  it('keeps what an operator has changed between the sends, even with a new encryption key', async () => {
    const [oldKey, newKey] = ['old', 'new'].map((fill) => Buffer.alloc(32, fill).toString('base64')) as [string, string];
    const web = await producer({ encryptionKeys: [oldKey] });
    direct = await open({ ...at(server), encryptionKeys: [newKey, oldKey] });
    async function change(): Promise<void> {
      const { id } = await eventually('the job', async () => (await stored())[0]);
      await direct.update(id, { payload: 'edited' });
      await direct.cancel(id);
    }
    expect(await loseReply(() => web.enqueue({ ...JOB, dedupeKey: 'key' }), change)).toMatchObject({ created: true });
    expect(await stored()).toMatchObject([{ payload: 'edited', state: 'cancelled' }]);
  });

  it('does not repeat a job that has removed itself, if it has a dedupe key', async () => {
    const handle = jest.fn();
    const worker = await open({ ...at(server), handlers: { [MARK]: { removeOnDone: true, handle } } });
    const web = await producer();
    const finished = () => eventually('the run', () => handle.mock.calls.length > 0).then(() => worker.untilEmpty());
    await loseReply(() => web.enqueue({ ...JOB, dedupeKey: 'key' }), finished);
    await worker.untilEmpty();
    expect(handle).toHaveBeenCalledTimes(1);
  });

  it('sends a call that always times out three times', async () => {
    const web = await producer();
    let sends = 0;
    proxy.hold(({ text }) => text.includes(MARK) && ++sends > 0);
    await expect(web.enqueue(JOB)).rejects.toMatchObject(UNKNOWN);
    expect(sends).toBe(3);
  });

  describe('does not resend', () => {
    it.each<[string, CreateQueueOptions, (web: Queue) => Promise<unknown>]>([
      ['by default', { resendEnqueues: undefined }, (web) => web.enqueue(JOB)],
      ['with outageWaitMs: 0', { outageWaitMs: 0 }, (web) => web.enqueue(JOB)],
      ['a batch with a unique job', {}, (web) => web.enqueueMany([JOB, { ...JOB, unique: { key: 'key' } }])],
      ['a debounced job', {}, (web) => web.enqueue({ ...JOB, debounce: { key: 'key', ms: 1000 } })],
      ['another write', {}, (web) => web.internals.storage.pause(MARK)],
    ])('%s', async (_, options, call) => {
      const web = await producer(options);
      await expect(loseReply(() => call(web))).rejects.toMatchObject(UNKNOWN);
    });

    it('the children of a handler', async () => {
      const { storage: adapter } = (await producer()).internals;
      await direct.enqueue({ type: 'parent', id: 'parent' });
      const [lease] = await adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 3_600_000 });
      await expect(loseReply(() => adapter.enqueue([{ ...JOB, payload: '1', parent: 'parent' }], { lease }))).rejects.toMatchObject(
        UNKNOWN,
      );
    });

    if (storage === 'postgres') {
      it('a call in a transaction', async () => {
        const web = await producer();
        const transaction = new pg.Client(at(proxy).postgresUrl).on('error', () => undefined);
        await transaction.connect();
        await transaction.query('BEGIN');
        await expect(loseReply(() => web.enqueue(JOB, { transaction }), undefined, true)).rejects.toThrow('Connection terminated');
        expect(await stored()).toEqual([]);
      });
    }
  });
}

describeWith([REDIS, HISTORY], 'resendEnqueues', () => {
  describe('on Redis', () => itResends('redis', () => RedisServer.start()));
  describePostgres('on PostgreSQL', () => itResends('postgres', () => PostgresServer.start('fsync=off')));
});

it('resendEnqueues must be a boolean', async () => {
  await expect(createQueue({ storage: 'memory', resendEnqueues: 'false' as never })).rejects.toThrow(
    'resendEnqueues: must be true or false',
  );
});

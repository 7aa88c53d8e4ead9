import { jest } from '@jest/globals';
import pg from 'pg';
import { realClock } from '../../../runtime/real-time.js';
import { ManualClock } from '../../../testing/index.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { migrateSchema } from '../schema/migrations.js';
import { hasPgBouncer, PgBouncer } from './pgbouncer.fixture.js';
import { eventually, ServerProxy } from './server-proxy.fixture.js';

const JOB = { queue: 'default', type: 'noop', payload: '{}' };
const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000 };
const MISSED = 'missed its deadline';

describePostgres('the deadline of a pooled write', () => {
  const itWithPgBouncer = hasPgBouncer || process.env.CI === 'true' ? it : it.skip;
  const stops: (() => Promise<unknown>)[] = [];
  let server: PostgresServer;
  let backend: ServerProxy;
  let wire: ServerProxy;
  let adapter: PostgresStorageAdapter;
  let misses: number;
  let realNow: () => number;

  /** The path is adapter, `wire`, PgBouncer, `backend`, server. The server's clock can be stepped through the table `clock`. */
  async function start(): Promise<void> {
    server = await PostgresServer.start('fsync=off', 'search_path=public,pg_catalog');
    stops.push(() => server.stop());
    await server.do(`
      CREATE TABLE public.clock AS SELECT interval '0' AS step;
      CREATE FUNCTION public.clock_timestamp() RETURNS timestamptz LANGUAGE sql AS 'SELECT pg_catalog.clock_timestamp() + step FROM public.clock'`);
    await migrateSchema({ url: server.url(), schema: 'orchd' });
    backend = new ServerProxy(server.port);
    const pooler = await PgBouncer.start({ port: Number(new URL(await backend.open()).port) }, 'transaction');
    wire = new ServerProxy(Number(new URL(pooler.url).port));
    misses = 0;
    wire.forward = (chunk) => (misses += Number(chunk.includes(MISSED))) >= 0;
    adapter = new PostgresStorageAdapter({ url: `${await wire.open()}?pool_mode=transaction`, clock: new ManualClock(), outageWaitMs: 0 });
    stops.push(
      () => backend.close(),
      () => pooler.stop(),
      () => wire.close(),
      () => adapter.close(),
    );
    await adapter.open();
    await adapter.enqueue([JOB, JOB]);
  }

  /** Makes a write whose reply is quick enough to count as a reading, however busy the machine is. */
  async function read(): Promise<void> {
    await eventually(async () => {
      const sentMs = realNow();
      return (
        (await adapter.reap(1).then(
          () => realNow() - sentMs,
          () => Infinity,
        )) < 200
      );
    });
  }

  const sentDeadlines = () => wire.links.reduce((sum, { sent }) => sum + sent.split(MISSED).length - 1, 0);
  const starts = async () =>
    (await server.do('SELECT starts FROM orchd.job ORDER BY starts DESC')).map((row: { starts: number }) => row.starts);

  beforeAll(() => {
    realNow = realClock.monoMs;
  });

  afterEach(async () => {
    jest.restoreAllMocks();
    for (const stop of stops.splice(0).reverse()) await stop();
  });

  itWithPgBouncer('is sent with claims, steps and settlements, but not with enqueues or renewals', async () => {
    await start();
    const deadlinesOf = async (call: () => Promise<unknown>): Promise<number> => {
      await read();
      const before = sentDeadlines();
      await call();
      return sentDeadlines() - before;
    };
    const [first, second] = await adapter.claim({ ...CLAIM, limit: 2 });
    expect({
      claim: await deadlinesOf(() => adapter.claim(CLAIM)),
      step: await deadlinesOf(() => adapter.save(first!, 'step:a', '1')),
      renewal: await deadlinesOf(() => adapter.extend([{ lease: first!, log: ['line'] }], 60_000)),
      ack: await deadlinesOf(() => adapter.ack(first!)),
      release: await deadlinesOf(() => adapter.release(second!)),
      enqueue: await deadlinesOf(() => adapter.enqueue([JOB])),
    }).toEqual({ claim: 1, step: 1, renewal: 0, ack: 1, release: 1, enqueue: 0 });
  });

  itWithPgBouncer('repeats a claim that a table lock has delayed without a deadline', async () => {
    await start();
    await read();
    const other = new pg.Client(server.url());
    await other.connect();
    await other.query('BEGIN; LOCK orchd.job IN SHARE MODE');
    const claiming = adapter.claim(CLAIM);
    await eventually(async () => (await server.do(`SELECT FROM pg_locks WHERE waitstart < now() - interval '1.1s'`)).length > 0);
    await other.end();
    expect(await claiming).toMatchObject([{ starts: 1 }]);
    expect([misses, sentDeadlines(), await starts()]).toEqual([1, 1, [1, 0]]);
  });

  itWithPgBouncer.each(['1 hour', '-1 hour'])("repeats one claim after the server's clock has stepped by %s", async (step) => {
    await start();
    await read();
    await server.do(`UPDATE public.clock SET step = '${step}'`);
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
    expect([misses, await starts()]).toEqual([1, [1, 0]]);
  });

  itWithPgBouncer.each(['a crash', 'a failover'])('repeats a claim after %s that followed the reading', async (fault) => {
    await start();
    const next = fault === 'a crash' ? server : await server.replica();
    if (next !== server) stops.unshift(() => next.stop());
    await read();
    await server.crash();
    await (next === server ? server.begin() : next.do('SELECT pg_promote()'));
    backend.port = next.port;
    const direct = new pg.Client(`postgres://postgres@127.0.0.1:${wire.port}/postgres`);
    await direct
      .connect()
      .then(() => direct.query('SELECT'))
      .finally(() => direct.end());
    expect(await adapter.claim(CLAIM)).toMatchObject([{ starts: 1 }]);
    expect([misses, await next.do('SELECT sum(starts)::int FROM orchd.job')]).toEqual([1, [{ sum: 1 }]]);
  });

  itWithPgBouncer('does not rely on a reading that is old', async () => {
    await start();
    await read();
    const before = sentDeadlines();
    jest.spyOn(realClock, 'monoMs').mockImplementation(() => realNow() + 31_000);
    expect(await adapter.claim(CLAIM)).toHaveLength(1);
    expect([misses, sentDeadlines()]).toEqual([0, before]);
  });
});

import pg from 'pg';
import { ManualClock } from '../../../testing/index.js';
import { PostgresConnections } from '../connection/postgres-connections.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { ScheduleCalls } from './schedule-calls.js';
import { eventually } from '../connection/server-proxy.fixture.js';

const JOB = { queue: 'default', type: 'noop', payload: '' };

describePostgres('managing jobs on PostgreSQL', () => {
  let server: PostgresServer;
  const toClose: (() => Promise<unknown>)[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off', 'shared_preload_libraries=pg_stat_statements');
    await server.do('CREATE EXTENSION pg_stat_statements');
  });

  // PostgreSQL 18 counts statements that differ only in their schema together, under the text that it saw first.
  beforeEach(() => server.do('SELECT pg_stat_statements_reset()'));

  afterEach(async () => {
    for (const close of toClose.splice(0).reverse()) await close();
  });

  afterAll(() => server.stop());

  async function open(schema: string): Promise<PostgresStorageAdapter> {
    const adapter = new PostgresStorageAdapter({ url: server.url(), schema });
    toClose.push(() => adapter.close());
    await adapter.open();
    return adapter;
  }

  async function calls(pattern: string): Promise<number> {
    const rows = await server.do(`SELECT sum(calls)::int AS calls FROM pg_stat_statements WHERE query LIKE '${pattern}'`);
    return (rows[0] as { calls: number }).calls;
  }

  it('reads many jobs with one statement, except for large ones, and finishes those reads before it closes', async () => {
    const adapter = await open('together');
    const ids = Array.from({ length: 40 }, (_, i) => `job-${i}`);
    await adapter.enqueue(ids.map((id, i) => ({ ...JOB, id, dedupeKey: `"{${id}\\`, payload: 'x'.repeat(i === 7 ? 20_000 : i) })));
    for (let i = 0; i < 20; i++) await adapter.signal(i < 17 ? 'job-1' : 'job-2', 'go', String(i));
    await adapter.enqueue([
      { ...JOB, id: 'parent' },
      { ...JOB, id: 'child', parent: 'parent' },
    ]);
    await adapter.cancel('child');
    const read = (id: string) =>
      Promise.all([adapter.get(id), adapter.signals(id), adapter.saved(id, { of: 'outcomes' }), adapter.list({ dedupeKey: `"{${id}\\` })]);
    const wanted = ['parent', ...ids, 'missing', 'job-2'];
    const alone = [];
    for (const id of wanted) alone.push(await read(id));
    expect(alone[0]![2].values).toHaveLength(1);
    await server.do('SELECT pg_stat_statements_reset()');
    expect(await Promise.all(wanted.map(read))).toEqual(alone);
    expect(await calls('%wanted_key%')).toBe(4);
    expect(await calls('%AS children FROM together.job%')).toBe(2);
    const [last] = await Promise.all([Promise.all(wanted.map((id) => adapter.get(id))), adapter.close()]);
    expect(last).toEqual(alone.map(([job]) => job));
  });

  it('deletes any number of expired records within a minute of a durable write', async () => {
    const clock = new ManualClock();
    const adapter = new PostgresStorageAdapter({ url: server.url(), schema: 'swept', clock });
    toClose.push(() => adapter.close());
    await adapter.open();
    await adapter.changeRecord({ kind: 'outcome', name: 'live', text: '', ttlMs: 3_600_000, durable: true });
    await eventually(async () => (await calls('%DELETE FROM swept.record WHERE ctid%')) === 1);
    await server.do(`INSERT INTO swept.record SELECT 'outcome', generate_series(1, 5000), '', 0, 1`);
    clock.advance(60_000);
    await eventually(async () => (await server.do('SELECT FROM swept.record LIMIT 2')).length < 2);
    expect(await adapter.listRecords('outcome')).toMatchObject([{ name: 'live' }]);
  });

  it('counts only the front of a long backlog, and still finds the types and queues behind it', async () => {
    const adapter = await open('backlog');
    const jobs = Array.from({ length: 1000 }, () => JOB);
    for (let i = 0; i < 10; i++) await adapter.enqueue(jobs);
    expect(await adapter.backlog()).toMatchObject([{ ready: 10_000, hasMore: false }]);
    await adapter.enqueue([JOB, { ...JOB, type: 'other' }, { ...JOB, queue: 'mail' }]);
    expect(await adapter.backlog()).toMatchObject([
      { queue: 'default', type: 'noop', ready: 10_000, hasMore: true },
      { queue: 'default', type: 'other', ready: 1, hasMore: false },
      { queue: 'mail', type: 'noop', ready: 1, hasMore: false },
    ]);
  });

  it('finds the age of a job that waits behind the sample of a backlog', async () => {
    const adapter = await open('starved');
    await adapter.enqueue(Array.from({ length: 1002 }, (_, i) => ({ ...JOB, priority: i === 0 ? 0 : 9 })));
    await server.do('UPDATE starved.job SET run_at = 5 WHERE priority = 0');
    expect(await adapter.backlog({ sample: true })).toMatchObject([{ ready: 1000, hasMore: true, oldestAt: 5 }]);
  });

  it('counts each kept job at most once while the limit is far, and enforces the limit when it is reached', async () => {
    const adapter = await open('kept');
    const finishAndPrune = async (length: number): Promise<number> => {
      await Promise.all((await adapter.enqueue(Array.from({ length }, () => JOB))).map(({ id }) => adapter.cancel(id)));
      return adapter.prune({ keepFinished: 1500, keepFinishedMs: 0, keepDeadMs: 0 });
    };
    for (let i = 0; i < 4; i++) expect(await finishAndPrune(100)).toBe(0);
    expect(await calls('%WITH cutoffs%kept.job%')).toBe(1);
    expect([await finishAndPrune(1000), await finishAndPrune(103)]).toEqual([0, 3]);
  });

  it('sends concurrent actions in few statements, and a locked job delays no other', async () => {
    const adapter = await open('bulk');
    const [locked, ...ids] = (await adapter.enqueue(Array.from({ length: 1000 }, () => JOB))).map(({ id }) => id);
    const client = new pg.Client(server.url());
    toClose.push(() => client.end());
    await client.connect();
    await client.query(`BEGIN; SELECT FROM bulk.job WHERE id = '${locked}' FOR UPDATE`);
    const blocked = expect(adapter.cancel(locked!)).rejects.toMatchObject({ code: 'storage_busy' });
    await Promise.all([blocked, ...ids.map((id) => adapter.cancel(id))]);
    await Promise.all(ids.map((id) => adapter.redrive(id)));
    expect(await calls('%WITH locked%bulk.job%')).toBe(8);
    const other = await open('bulk');
    const deleted = await Promise.all(ids.flatMap((id, i) => [adapter.deleteJob(id), other.deleteJob(ids.at(-1 - i)!)]));
    expect(deleted.filter(Boolean)).toHaveLength(ids.length);
  });

  it('removes a job in the transaction that completes it', async () => {
    const adapter = await open('removal');
    await adapter.enqueue([JOB]);
    const [job] = await adapter.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000 });
    const transaction = new pg.Client(server.url());
    toClose.push(() => transaction.end());
    await transaction.connect();
    const states = [];
    for (const end of ['ROLLBACK', 'COMMIT']) {
      await transaction.query('BEGIN');
      await adapter.ack(job!, null, { transaction, remove: true });
      await transaction.query(end);
      states.push((await adapter.get(job!.id))?.state);
    }
    expect(states).toEqual(['active', undefined]);
  });

  it('keeps the broadcasts of two schemas separate, even if their names are as long as possible', async () => {
    const channel = 'c'.repeat(32);
    const [listener, sender, stranger] = [await open('a'.repeat(40)), await open('a'.repeat(40)), await open(`${'a'.repeat(39)}b`)];
    const texts: string[] = [];
    await listener.onBroadcast(channel, (text) => texts.push(text));
    await stranger.broadcast(channel, 'foreign');
    await sender.broadcast(channel, 'own');
    await eventually(() => texts.length > 0);
    expect(texts).toEqual(['own']);
  });

  it('enforces the limit on schedules without counting them for each new one', async () => {
    await open('limited');
    const options = { url: server.url(), schema: 'limited', connections: 1, outage: { blockedBy: null, lost: () => undefined } };
    const connections = new PostgresConnections({
      ...options,
      onCall: () => undefined,
      onWritten: () => undefined,
    });
    toClose.push(() => connections.close());
    const create = (schedules: ScheduleCalls, name: string) => schedules.change({ name, expected: null, next: { text: 'text', dueAt: 1 } });
    const roomy = new ScheduleCalls(connections.run);
    for (const name of ['a', 'b', 'c']) await create(roomy, name);
    expect(await calls('%count(*)%limited.schedule')).toBe(1);
    const tight = new ScheduleCalls(connections.run, 4);
    expect([await create(tight, 'd'), await create(tight, 'd')]).toEqual([true, false]);
    await expect(create(tight, 'e')).rejects.toThrow('the limit of 4 schedules');
  });
});

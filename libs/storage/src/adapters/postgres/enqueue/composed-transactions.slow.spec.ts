import { setTimeout } from 'node:timers/promises';
import pg from 'pg';
import type { JobRecord, NewJob } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { SeededRandom } from '../../../testing/seeded-random.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const HOUR_MS = 3_600_000;
const JOB: NewJob = { queue: 'default', type: 'noop', payload: '' };
const IN_GROUP: NewJob = { ...JOB, group: { key: 'acme', limit: 1 } };
const trigger = (payload: string, delayMs = 0): NewJob => {
  return { ...JOB, payload, delayMs, unique: { key: 'key', until: 'started', replace: { maxDelayMs: 10 * HOUR_MS } } };
};

describePostgres("composed jobs in the application's transaction", () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let pool: pg.Pool;
  const clients: pg.PoolClient[] = [];
  const warnings: string[] = [];
  /** The adapter only probes when a test advances this clock, so nothing reconciles by chance. */
  const clock = new ManualClock();

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    adapter = new PostgresStorageAdapter({ url: server.url(), clock, warn: (message) => warnings.push(message) });
    await adapter.open();
    pool = new pg.Pool({ connectionString: server.url() });
  });

  afterEach(async () => {
    for (const client of clients.splice(0)) await client.query('ROLLBACK').finally(() => client.release());
    await server.do('TRUNCATE orchd.job, orchd.saved, orchd.hint');
    expect(warnings.splice(0)).toEqual([]);
  });

  afterAll(async () => {
    await pool.end();
    await adapter.close();
    await server.stop();
  });

  async function begin(): Promise<pg.PoolClient> {
    const client = await pool.connect();
    clients.push(client);
    await client.query('BEGIN');
    return client;
  }

  const claim = (limit = 100, leaseMs = HOUR_MS) => adapter.claim({ queue: 'default', limit, owner: 'spec', leaseMs });
  const claimIds = async () => (await claim()).map(({ id }) => id);
  const stepsOf = async (id: string) => (await adapter.saved(id, { of: 'steps' })).values.map(({ text }) => text);

  async function running(job: NewJob = JOB, leaseMs = HOUR_MS): Promise<JobRecord> {
    await adapter.enqueue([job]);
    return (await claim(1, leaseMs))[0]!;
  }

  it('admit a job whose group became free while its transaction was open', async () => {
    const holder = await running(IN_GROUP);
    const transaction = await begin();
    await adapter.enqueue([{ ...IN_GROUP, id: 'next' }], { transaction });
    await adapter.ack(holder);
    expect(await claimIds()).toEqual([]);
    await transaction.query('COMMIT');
    expect(await claimIds()).toEqual(['next']);
  });

  it('keep the limits when two transactions fill two groups in opposite orders', async () => {
    const [first, second] = [await begin(), await begin()];
    for (const [transaction, key] of [
      [first, 'a'],
      [second, 'b'],
      [first, 'b'],
      [second, 'a'],
    ] as const)
      await adapter.enqueue([{ ...JOB, group: { key, limit: 1 } }], { transaction });
    await Promise.all([first.query('COMMIT'), second.query('COMMIT')]);
    expect((await claim()).map(({ group }) => group!.key).sort()).toEqual(['a', 'b']);
  });

  it('keep the slot of a job until the transaction that completes it commits', async () => {
    const holder = await running(IN_GROUP);
    const transaction = await begin();
    await adapter.ack(holder, null, { transaction });
    await adapter.enqueue([{ ...IN_GROUP, id: 'next' }]);
    expect(await claimIds()).toEqual([]);
    await transaction.query('ROLLBACK; BEGIN');
    expect(await claimIds()).toEqual([]);
    await adapter.ack(holder, null, { transaction });
    await transaction.query('COMMIT');
    expect(await claimIds()).toEqual(['next']);
  });

  it('wake a parent whose last children are completed in overlapping transactions', async () => {
    const transaction = await begin();
    const children = ['a', 'b'].map((id) => ({ ...JOB, id, parent: 'parent' }));
    await adapter.enqueue([{ ...JOB, id: 'parent', forChildren: true }, ...children], { transaction });
    await transaction.query('COMMIT');
    const [a, b] = await claim();
    const [first, second] = [await begin(), await begin()];
    await adapter.ack(a!, 'A', { transaction: first });
    await adapter.ack(b!, 'B', { transaction: second });
    await second.query('COMMIT');
    expect(await claimIds()).toEqual([]);
    await first.query('COMMIT');
    expect(await claimIds()).toEqual(['parent']);
    expect((await adapter.saved('parent', { of: 'outcomes' })).values.map(({ text }) => text)).toEqual(['A', 'B']);
  });

  it('do not let a parent start to wait before the children from its open transaction are visible', async () => {
    const parent = await running();
    const transaction = await begin();
    const child = { ...JOB, id: 'child', parent: parent.id, fingerprint: 'same' };
    await expect(adapter.enqueue([child], { transaction, lease: { ...parent, epoch: 1 } })).rejects.toMatchObject({ code: 'lease_lost' });
    for (const created of [true, false])
      expect(await adapter.enqueue([child], { transaction, lease: parent })).toMatchObject([{ created }]);
    await expect(adapter.release(parent, { forChildren: true })).rejects.toMatchObject({ code: 'storage_busy' });
    await transaction.query('COMMIT');
    await adapter.release(parent, { forChildren: true });
    expect(await claimIds()).toEqual(['child']);
  });

  it('leave nothing behind if a parent is deleted while its child is being completed', async () => {
    await adapter.enqueue([
      { ...JOB, id: 'parent', forChildren: true },
      { ...JOB, parent: 'parent' },
    ]);
    const transaction = await begin();
    await adapter.ack((await claim())[0]!, 'late', { transaction });
    await adapter.cancel('parent');
    await adapter.forget('parent');
    await claim();
    await transaction.query('COMMIT');
    await claim();
    expect(await server.do('SELECT FROM orchd.saved UNION ALL SELECT FROM orchd.hint')).toEqual([]);
  });

  it('move a holder to an earlier runAt, but not by a shorter delay', async () => {
    const [holder] = await adapter.enqueue([trigger('first', 5 * HOUR_MS)]);
    const { runAt } = (await adapter.get(holder!.id))!;
    const transaction = await begin();
    const earlier = { ...trigger('second', 0), delayMs: undefined, runAt: runAt - HOUR_MS };
    await adapter.enqueue([earlier, trigger('third', 1000)], { transaction });
    await transaction.query('COMMIT');
    expect(await claim()).toEqual([]);
    expect(await adapter.get(holder!.id)).toMatchObject({ payload: 'third', runAt: runAt - HOUR_MS });
  });

  it('merge requests for one key after their commits, and the last payload wins', async () => {
    const [first, second] = [await begin(), await begin()];
    const [holder] = await adapter.enqueue([trigger('first', HOUR_MS)], { transaction: first });
    const [merged] = await adapter.enqueue([trigger('second', 2 * HOUR_MS)], { transaction: second });
    await first.query('COMMIT');
    await second.query('COMMIT');
    expect(await adapter.enqueue([trigger('third')])).toMatchObject([{ id: holder!.id, created: false }]);
    const job = (await adapter.getByKey('noop', 'key'))!;
    expect([job.payload, Math.floor((job.runAt - job.createdAt) / HOUR_MS)]).toEqual(['third', 2]);
    expect(await adapter.get(merged!.id)).toMatchObject({ state: 'cancelled', log: [`merged into ${holder!.id}`] });
  });

  it('do not lose a trigger whose holder starts before the commit', async () => {
    const transaction = await begin();
    await adapter.enqueue([trigger('in the transaction')], { transaction });
    expect((await running(trigger('outside'))).payload).toBe('outside');
    await transaction.query('COMMIT');
    expect(await claim()).toMatchObject([{ payload: 'in the transaction' }]);
  });

  it('answer a repeat while the holder is being completed', async () => {
    const job = { ...JOB, unique: { key: 'key', replace: { maxDelayMs: 0 } } };
    const holder = await running(job);
    await adapter.ack(holder, null, { transaction: await begin() });
    expect(await adapter.enqueue([job])).toMatchObject([{ id: holder.id, created: false }]);
  });

  it('save a step exactly once, because the job is not requeued until the transaction ends', async () => {
    const job = await running(JOB, 1);
    const transaction = await begin();
    await adapter.save(job, 'step', 'rolled back', { transaction });
    await transaction.query('ROLLBACK; BEGIN');
    expect(await stepsOf(job.id)).toEqual([]);
    await adapter.save(job, 'step', 'committed', { transaction });
    await transaction.query('SELECT pg_sleep(0.005)');
    expect(await adapter.reap(10)).toBe(0);
    await transaction.query('COMMIT; BEGIN');
    expect(await adapter.reap(10)).toBe(1);
    await expect(adapter.save(job, 'step', 'late', { transaction })).rejects.toMatchObject({ code: 'lease_lost' });
    expect(await claimIds()).toEqual([job.id]);
    expect(await stepsOf(job.id)).toEqual(['committed']);
  });

  it('reject a step whose job is requeued while the statement waits', async () => {
    const job = await running();
    const [transaction, reaper] = [await begin(), await begin()];
    await reaper.query(`SELECT FROM orchd.job FOR UPDATE; UPDATE orchd.job SET state = 'ready', lease_until = NULL`);
    const rejected = expect(adapter.save(job, 'step', '', { transaction })).rejects.toMatchObject({ code: 'lease_lost' });
    while ((await server.do(`SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'`)).length === 0) await setTimeout(5);
    await reaper.query('COMMIT');
    await rejected;
  });

  it('block no other call while the transaction of a step is open', async () => {
    const [job, other] = [await running(), await running()];
    await adapter.save(job, 'step', '', { transaction: await begin() });
    const saves = await Promise.allSettled([
      adapter.save(job, 'step', ''),
      adapter.save(job, 'other', ''),
      adapter.save(other, 'step', ''),
    ]);
    expect(saves).toMatchObject([{ reason: { code: 'storage_busy' } }, { status: 'fulfilled' }, { status: 'fulfilled' }]);
    expect(await adapter.extend([{ lease: job, log: ['line'] }], HOUR_MS)).toEqual(['held']);
    expect(await adapter.cancel(job.id)).toMatchObject({ cancelRequested: true, log: ['line'] });
    await Promise.allSettled([adapter.ack(job), adapter.ack(other)]);
    await setTimeout(5); // Both jobs must be older than 1 ms.
    expect(await adapter.prune({ keepFinishedMs: 1, keepFinished: 0, keepDeadMs: 0 })).toBe(1);
  });

  it('skip a waiting job that is locked, and report the age of its hint until it is admitted', async () => {
    const holder = await running(IN_GROUP);
    await adapter.enqueue([{ ...IN_GROUP, id: 'locked' }, IN_GROUP]);
    const transaction = await begin();
    await transaction.query(`SELECT FROM orchd.job WHERE id = 'locked' FOR UPDATE`);
    await adapter.ack(holder);
    await adapter.enqueue([{ ...JOB, id: 'other', group: { key: 'other', limit: 1 } }]);
    expect(await claimIds()).toEqual(['other']);
    const probeUntil = async (isReached: (ageMs: number) => boolean): Promise<void> => {
      for (; !isReached(adapter.health().figures.oldestHintAgeMs!); await setTimeout(10)) clock.advance(1000);
    };
    await probeUntil((ageMs) => ageMs > 0);
    await transaction.query('COMMIT');
    await probeUntil((ageMs) => ageMs === 0);
    expect(await claimIds()).toEqual(['locked']);
  });

  it('lose no trigger and exceed no limit while transactions, enqueues and workers race', async () => {
    const random = new SeededRandom(34);
    const other = new PostgresStorageAdapter({ url: server.url() });
    await other.open();
    await server.do(`CREATE TABLE edit AS SELECT key::text, 0 AS version FROM generate_series(0, 3) AS key`);
    const request = (key: string): NewJob => {
      return { ...JOB, payload: key, group: { key, limit: 1 }, unique: { key, until: 'started', replace: { maxDelayMs: 0 } } };
    };
    const [indexed, active] = [new Map<string, number>(), new Set<string>()];
    let isProducing = true;
    const produce = async (storage: PostgresStorageAdapter, transaction: pg.PoolClient): Promise<void> => {
      for (let i = 0; i < 30; i++) {
        const keys = [String(random.between(0, 3)), String(random.between(0, 3))];
        const isWithin = random.chance(0.5);
        if (isWithin) await storage.enqueue(keys.map(request), { transaction });
        await transaction.query('UPDATE edit SET version = version + 1 WHERE key = $1', [keys[0]]);
        await transaction.query('COMMIT; BEGIN');
        if (!isWithin) await storage.enqueue(keys.map(request));
      }
    };
    const work = async (storage: PostgresStorageAdapter): Promise<void> => {
      for (let isLast = false; !isLast;) {
        isLast = !isProducing;
        for (const job of await storage.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: HOUR_MS })) {
          expect(active.has(job.payload)).toBe(false);
          active.add(job.payload);
          const { rows } = await pool.query<{ version: number }>('SELECT version FROM edit WHERE key = $1', [job.payload]);
          indexed.set(job.payload, rows[0]!.version);
          active.delete(job.payload);
          await storage.ack(job);
          isLast = false;
        }
      }
    };
    const storages = [adapter, other, adapter, other];
    const producing = Promise.all(storages.map(async (storage) => produce(storage, await begin()))).finally(() => (isProducing = false));
    await Promise.all([producing, ...storages.map(work)]).finally(() => other.close());
    await work(adapter);
    expect(await server.do('SELECT * FROM edit ORDER BY key')).toEqual([...indexed].sort().map(([key, version]) => ({ key, version })));
    expect(await adapter.counts()).toMatchObject({ delayed: 0, ready: 0, active: 0 });
  });
});

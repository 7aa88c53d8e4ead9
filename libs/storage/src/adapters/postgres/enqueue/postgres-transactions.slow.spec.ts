import { jest } from '@jest/globals';
import pg from 'pg';
import type { JobRecord, NewJob, StorageAdapter } from '../../../contract/index.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const JOB: NewJob = { queue: 'default', type: 'noop', payload: '{}' };

describePostgres("jobs in the application's transaction", () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let pool: pg.Pool;
  const clients: pg.PoolClient[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do('CREATE TABLE sale (id int PRIMARY KEY)');
    adapter = new PostgresStorageAdapter({ url: server.url() });
    await adapter.open();
    pool = new pg.Pool({ connectionString: server.url() });
  });

  afterEach(async () => {
    for (const client of clients.splice(0)) {
      await client.query('ROLLBACK');
      client.release();
    }
    await server.do('TRUNCATE orchd.job, sale');
  });

  afterAll(async () => {
    await pool.end();
    await adapter.close();
    await server.stop();
  });

  async function begun(): Promise<pg.PoolClient> {
    const client = await pool.connect();
    clients.push(client);
    await client.query('BEGIN');
    return client;
  }

  async function idsOf(storage: StorageAdapter = adapter): Promise<string[]> {
    return (await storage.list()).jobs.map(({ id }) => id);
  }

  it.each([
    ['without an id', JOB],
    ['with an id', { ...JOB, id: 'mine' }],
    ['with a key', { ...JOB, dedupeKey: 'mine' }],
  ])('only become visible at the commit (%s)', async (_, job) => {
    const transaction = await begun();
    await transaction.query('INSERT INTO sale VALUES (1)');
    const [outcome] = await adapter.enqueue([job], { transaction });
    expect(outcome).toMatchObject({ state: 'ready', created: true, queue: 'default' });
    expect(await idsOf()).toEqual([]);
    await transaction.query('COMMIT');
    expect(await idsOf()).toEqual([outcome!.id]);
    await expect(adapter.enqueue([{ ...job, id: outcome!.id, fingerprint: 'x' }])).rejects.toMatchObject({ code: 'conflict' });
  });

  it.each([
    ['without an id', JOB],
    ['with an id', { ...JOB, id: 'mine' }],
  ])('are discarded by a rollback (%s)', async (_, job) => {
    const transaction = await begun();
    await adapter.enqueue([job, { ...JOB, delayMs: 1000 }], { transaction });
    await transaction.query('ROLLBACK');
    expect(await idsOf()).toEqual([]);
    expect((await adapter.enqueue([job]))[0]!.created).toBe(true);
  });

  it('keep every field, whatever it contains', async () => {
    const text = `'"\\ \u0000 \u0010 é🙂 $1 ? :name`;
    const job = {
      ...JOB,
      payload: text,
      dedupeKey: text,
      fingerprint: text,
      priority: 9,
      meta: { text },
      maxAttempts: 3,
      maxRequeues: 4,
      timeoutMs: 5,
      backoff: { baseMs: 6, capMs: 7 },
    };
    const transaction = await begun();
    const [within] = await adapter.enqueue([job], { transaction });
    await transaction.query('COMMIT');
    const [outside] = await adapter.enqueue([{ ...job, dedupeKey: 'another' }]);
    const [a, b] = [await adapter.get(within!.id), await adapter.get(outside!.id)];
    const same = { id: '', dedupeKey: '', createdAt: 0, runAt: 0 };
    expect({ ...a, ...same }).toEqual({ ...b, ...same });
    expect(a!.dedupeKey).toBe(text);
  });

  it('recognize a repeated request and reject a different one with the same key, leaving the transaction usable', async () => {
    const job = { ...JOB, dedupeKey: 'key', fingerprint: 'print' };
    const [first] = await adapter.enqueue([job]);
    const transaction = await begun();
    expect(await adapter.enqueue([job], { transaction })).toEqual([{ ...first, created: false }]);
    const refused = adapter.enqueue([JOB, { ...job, fingerprint: 'other' }], { transaction });
    await expect(refused).rejects.toMatchObject({ code: 'conflict' });
    await expect(adapter.enqueue([{ ...JOB, id: first!.id }], { transaction })).rejects.toMatchObject({ code: 'conflict' });
    expect((await adapter.enqueue([{ ...JOB, id: 'new' }, job], { transaction })).map(({ created }) => created)).toEqual([true, false]);
    await transaction.query('INSERT INTO sale VALUES (1)');
    await transaction.query('COMMIT');
    expect(await idsOf()).toEqual([first!.id, 'new'].sort());
    expect(await server.do('SELECT id FROM sale')).toEqual([{ id: 1 }]);
  });

  it('wait a second for a transaction that holds their key, then fail with storage_busy, leaving the transaction usable', async () => {
    const job = { ...JOB, dedupeKey: 'key', fingerprint: 'print' };
    const [first, second] = [await begun(), await begun()];
    await second.query(`SET LOCAL lock_timeout = '3min'`);
    const [made] = await adapter.enqueue([job], { transaction: first });
    await expect(adapter.enqueue([job], { transaction: second })).rejects.toMatchObject({ code: 'storage_busy' });
    await expect(adapter.enqueue([job])).rejects.toMatchObject({ code: 'storage_busy' });
    const waiting = adapter.enqueue([job], { transaction: second });
    await first.query('COMMIT');
    expect(await waiting).toEqual([{ ...made, created: false }]);
    await adapter.enqueue([{ ...JOB, id: 'another' }], { transaction: second });
    expect((await second.query('SHOW lock_timeout')).rows).toEqual([{ lock_timeout: '3min' }]);
    await second.query('COMMIT');
    expect(await idsOf()).toContain('another');
  });

  it('block no other call, however many calls wait for their key or their row', async () => {
    const [job, other] = [await taken(), await taken()];
    const transaction = await begun();
    await adapter.enqueue([{ ...JOB, dedupeKey: 'held' }], { transaction });
    await adapter.ack(job, null, { transaction });
    const calls = Array.from({ length: 20 }, () => [adapter.enqueue([{ ...JOB, dedupeKey: 'held' }]), adapter.cancel(job.id)]).flat();
    let isFirstRefused = false;
    const codes = [...calls, adapter.release(job)].map((call) =>
      call.catch(({ code }: { code: string }) => {
        isFirstRefused = true;
        return code;
      }),
    );
    await Promise.all([adapter.enqueue([{ ...JOB, dedupeKey: 'free' }]), adapter.release(other)]);
    expect(isFirstRefused).toBe(false);
    expect(new Set(await Promise.all(codes))).toEqual(new Set(['storage_busy']));
  });

  it('mention the isolation level if it hides the job that has their key', async () => {
    const transaction = await begun();
    await transaction.query('SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    await adapter.enqueue([{ ...JOB, dedupeKey: 'key' }]);
    await expect(adapter.enqueue([{ ...JOB, dedupeKey: 'key' }], { transaction })).rejects.toMatchObject({
      code: 'storage_busy',
      message: expect.stringContaining('READ COMMITTED'),
    });
  });

  it('can be enqueued by concurrent calls, one of which is rejected', async () => {
    await adapter.enqueue([{ ...JOB, id: 'taken' }]);
    const transaction = await begun();
    const calls = ['a', 'taken', 'b', 'c'].map((id) => adapter.enqueue([{ ...JOB, id }], { transaction }));
    const results = await Promise.allSettled([...calls, adapter.enqueue([JOB], { transaction })]);
    expect(results.map(({ status }) => status === 'fulfilled')).toEqual([true, false, true, true, true]);
    await transaction.query('COMMIT');
    expect(await idsOf()).toHaveLength(5);
  });

  it('undo nothing that the application sends meanwhile, as duplicates, in a conflict, or while their key is held', async () => {
    const [transaction, other] = [await begun(), await begun()];
    await adapter.enqueue([{ ...JOB, dedupeKey: 'held' }], { transaction: other });
    let sales = 0;
    const interleaved = {
      query: (text: string, values: unknown[]) =>
        transaction.query(`INSERT INTO sale VALUES (${++sales})`).then(() => transaction.query(text, values)),
    };
    const job = { ...JOB, dedupeKey: 'key', fingerprint: 'print' };
    const jobs = [job, job, { ...job, fingerprint: 'other' }, { ...job, dedupeKey: 'held' }];
    expect(await Promise.allSettled(jobs.map((one) => adapter.enqueue([one], { transaction: interleaved })))).toMatchObject([
      { value: [{ created: true }] },
      { value: [{ created: false }] },
      { reason: { code: 'conflict' } },
      { reason: { code: 'storage_busy' } },
    ]);
    await transaction.query('COMMIT');
    expect(await server.do('SELECT FROM sale')).toHaveLength(sales);
  });

  it('are rejected for a client whose transaction has finished', async () => {
    const transaction = await begun();
    await adapter.enqueue([JOB], { transaction });
    await transaction.query('ROLLBACK');
    await expect(adapter.enqueue([JOB], { transaction })).rejects.toMatchObject({ field: 'transaction' });
  });

  async function taken(leaseMs = 60_000): Promise<JobRecord> {
    await adapter.enqueue([JOB]);
    const [job] = await adapter.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs });
    return job!;
  }

  it('complete at the commit, and until then are not redelivered and block no other job', async () => {
    const [job, other] = [await taken(1), await taken()];
    const transaction = await begun();
    await adapter.ack(job, 'mine', { transaction });
    expect((await adapter.get(job.id))!.state).toBe('active');
    expect(await adapter.extend([{ lease: other }, { lease: job }], 60_000)).toEqual(['held', 'lost']);
    expect(await adapter.reap(10)).toBe(0);
    const nacks = [other, job].map((lease) => adapter.nack(lease, { code: 'failed', message: 'no' }, { retryInMs: 0 }));
    await nacks[0];
    await expect(nacks[1]).rejects.toMatchObject({ code: 'storage_busy' });
    const late = expect(adapter.release(job)).rejects.toMatchObject({ code: 'lease_lost' });
    await transaction.query('COMMIT');
    await late;
    expect(await adapter.get(job.id)).toMatchObject({ state: 'done', result: 'mine', epoch: job.epoch });
  });

  it('keep their lease when the transaction rolls back', async () => {
    const job = await taken();
    const transaction = await begun();
    await adapter.ack(job, null, { transaction });
    expect(await adapter.extend([{ lease: job }], 60_000)).toEqual(['held']);
    await transaction.query('ROLLBACK');
    expect(await adapter.extend([{ lease: job }], 60_000)).toEqual(['held']);
    await adapter.ack(job);
  });

  it.each([
    ['was requeued', async (job: JobRecord) => adapter.requeue(job, 'hung')],
    ['was released', async (job: JobRecord) => adapter.release(job)],
    ['has timed out', async (job: JobRecord) => adapter.nack(job, { code: 'timeout', message: 'late' }, { dead: true })],
    [
      'was given to another worker',
      async (job: JobRecord) => {
        await adapter.requeue(job, 'hung');
        const claimed = await adapter.claim({ queue: 'default', limit: 1, owner: 'other', leaseMs: 60_000, waitMs: 60_000 });
        expect(claimed).toMatchObject([{ id: job.id }]);
      },
    ],
    ['is being cancelled', async (job: JobRecord) => adapter.cancel(job.id)],
  ])('do not complete if the job %s, and leave the transaction usable', async (_, happen) => {
    const job = await taken();
    await happen(job);
    const transaction = await begun();
    await expect(adapter.ack(job, null, { transaction })).rejects.toMatchObject({ code: 'lease_lost' });
    await transaction.query('COMMIT');
    expect((await adapter.get(job.id))!.state).not.toBe('done');
  });

  it('do not complete another job with the same epoch', async () => {
    const [job, other] = [await taken(), await taken()];
    await server.do(`UPDATE orchd.job SET epoch = ${job.epoch} WHERE id = '${other.id}'`);
    const transaction = await begun();
    await adapter.ack(job, null, { transaction });
    await transaction.query('COMMIT');
    expect(await adapter.get(other.id)).toMatchObject({ state: 'active' });
  });

  it('wake the claims that wait for them at the commit', async () => {
    const waiting = adapter.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000, waitMs: 60_000 });
    while ((await server.do(`SELECT FROM orchd.idle WHERE queue = 'default'`)).length === 0);
    const transaction = await begun();
    const [outcome] = await adapter.enqueue([JOB], { transaction });
    await transaction.query('COMMIT');
    expect((await waiting).map(({ id }) => id)).toEqual([outcome!.id]);
  });

  it('reach a polling worker without a notification', async () => {
    const quiet = new PostgresStorageAdapter({ url: `${server.url()}?notify=off` });
    await quiet.open();
    const waiting = quiet.claim({ queue: 'quiet', limit: 1, owner: 'spec', leaseMs: 60_000, waitMs: 60_000 });
    const [outcome] = await adapter.enqueue([{ ...JOB, queue: 'quiet', delayMs: 300 }]);
    expect((await waiting).map(({ id }) => id)).toEqual([outcome!.id]);
    expect(await server.do(`SELECT FROM orchd.idle WHERE queue = 'quiet'`)).toEqual([]);
    await quiet.close();
  });

  it('take one statement on a pg client', async () => {
    const transaction = await begun();
    const query = jest.spyOn(transaction, 'query');
    await adapter.enqueue([JOB], { transaction });
    expect(query).toHaveBeenCalledTimes(1);
    query.mockRestore();
  });

  it('are rejected for a client whose COMMIT is still running or has finished, and not stored', async () => {
    const transaction = await begun();
    const rejected = { code: 'invalid_argument', message: expect.stringContaining('has not begun') };
    const committing = transaction.query('COMMIT');
    await expect(adapter.enqueue([JOB], { transaction })).rejects.toMatchObject(rejected);
    await committing;
    await transaction.query('SELECT');
    await expect(adapter.enqueue([JOB], { transaction })).rejects.toMatchObject(rejected);
    expect(await idsOf()).toEqual([]);
  });

  it.each([
    ['a pool', () => pool, 'has not begun'],
    ['something else', () => ({ execute: 1 }), 'query(text, values)'],
  ])('are rejected for %s, and not stored', async (_, give, problem) => {
    const transaction = give() as unknown as pg.PoolClient;
    for (const job of [JOB, { ...JOB, id: 'mine' }]) {
      const refused = adapter.enqueue([job], { transaction });
      await expect(refused).rejects.toMatchObject({
        code: 'invalid_argument',
        field: 'transaction',
        message: expect.stringContaining(problem),
      });
    }
    expect(await idsOf()).toEqual([]);
  });
});

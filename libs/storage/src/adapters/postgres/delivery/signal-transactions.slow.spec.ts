import pg from 'pg';
import type { JobRecord, NewJob } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { eventually } from '../connection/server-proxy.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const HOUR_MS = 3_600_000;
const JOB: NewJob = { id: 'job', queue: 'default', type: 'noop', payload: '' };
const CLAIM = { queue: 'default', limit: 10, owner: 'spec', leaseMs: HOUR_MS };
const WAIT = { forSignal: { name: 'go', seen: 0 } };

describePostgres("signals in the application's transaction", () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let pool: pg.Pool;
  const clients: pg.PoolClient[] = [];
  const warnings: string[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    // The clock stands still, so there are no probes or polls, and nothing reconciles by chance.
    adapter = new PostgresStorageAdapter({ url: server.url(), clock: new ManualClock(), warn: (message) => warnings.push(message) });
    await adapter.open();
    pool = new pg.Pool({ connectionString: server.url() });
  });

  afterEach(async () => {
    for (const client of clients.splice(0)) await client.query('ROLLBACK').finally(() => client.release());
    await pool.query('TRUNCATE orchd.job, orchd.saved, orchd.hint');
    expect(warnings.splice(0)).toEqual([]);
  });

  afterAll(async () => {
    await pool.end();
    await adapter.close();
    await server.stop();
  });

  async function begin(statement = ''): Promise<pg.PoolClient> {
    const client = await pool.connect();
    clients.push(client);
    await client.query(`BEGIN; ${statement}`);
    return client;
  }

  async function running(job = JOB): Promise<JobRecord> {
    await adapter.enqueue([job]);
    return (await adapter.claim(CLAIM))[0]!;
  }

  /** Resolves with a transaction that has sent a signal and is still open. */
  async function sending(key?: string): Promise<pg.PoolClient> {
    const transaction = await begin();
    expect(await adapter.signal('job', 'go', 'value', { transaction, key })).toBe(true);
    return transaction;
  }

  const claimIds = async () => (await adapter.claim(CLAIM)).map(({ id }) => id);
  const reconcile = () => pool.query('SELECT orchd.reconcile()');
  const hasRows = async (query: string) => (await pool.query(query)).rows.length > 0;
  const hasLeftovers = () => hasRows('SELECT FROM orchd.saved UNION ALL SELECT FROM orchd.hint');

  it('wakes a job that was claimed, renewed and released while the transaction was open', async () => {
    await adapter.enqueue([JOB]);
    const transaction = await sending();
    const [job] = await adapter.claim(CLAIM);
    await adapter.extend([{ lease: job!, log: ['line'] }], HOUR_MS);
    expect(await adapter.signal('job', 'other', '')).toBe(true);
    await adapter.release(job!, WAIT);
    expect([await claimIds(), await adapter.signals('job', { name: 'go' })]).toEqual([[], []]);
    await transaction.query('COMMIT');
    expect(await adapter.claim(CLAIM)).toMatchObject([{ id: 'job', log: ['line'] }]);
  });

  it('wakes a job whose release follows the commit and its reconciliation', async () => {
    const job = await running();
    await (await sending()).query('COMMIT');
    await reconcile();
    expect(await hasRows('SELECT FROM orchd.hint')).toBe(false);
    await adapter.release(job, WAIT);
    expect(await claimIds()).toEqual(['job']);
  });

  it('wakes a job whose release had started before the signal, and commits after its reconciliation', async () => {
    const job = await running();
    await pool.query(`
      CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(47); RETURN NULL; END';
      CREATE TRIGGER stall AFTER UPDATE ON orchd.job FOR EACH ROW WHEN (NEW.state = 'delayed') EXECUTE FUNCTION stall()`);
    const gate = await begin('SELECT pg_advisory_xact_lock(47)');
    const releasing = adapter.release(job, WAIT);
    await eventually(() => hasRows('SELECT FROM pg_locks WHERE NOT granted'));
    await (await sending()).query('COMMIT');
    await reconcile();
    await gate.query('COMMIT');
    await releasing;
    await pool.query('DROP FUNCTION stall CASCADE');
    expect(await claimIds()).toEqual(['job']);
  });

  it('wakes a job if the commit falls into a reconciliation that has already examined the job', async () => {
    await adapter.release(await running(), WAIT);
    const transaction = await sending();
    await pool.query(`INSERT INTO orchd.hint SELECT 'signal', created_at, id FROM orchd.job`);
    const reconciling = await begin('SELECT orchd.reconcile()');
    await transaction.query('COMMIT');
    await reconciling.query('COMMIT');
    expect(await claimIds()).toEqual(['job']);
  });

  it.each(['UPDATE', 'NO KEY UPDATE'])('wakes a job that was locked FOR %s when its signal was examined', async (lock) => {
    await adapter.release(await running(), WAIT);
    const locker = await begin(`SELECT FROM orchd.job FOR ${lock}`);
    await (await sending()).query('COMMIT');
    expect(await claimIds()).toEqual([]);
    await locker.query('COMMIT');
    expect(await claimIds()).toEqual(['job']);
  });

  it('wakes a job for an earlier signal that commits after the worker has seen a later one', async () => {
    const job = await running();
    const transaction = await sending();
    await adapter.signal('job', 'go', 'later');
    const [later] = await adapter.signals('job');
    await adapter.release(job, { forSignal: { name: 'go', seen: 1 } });
    expect(await claimIds()).toEqual([]);
    await transaction.query('COMMIT');
    expect([await claimIds(), await adapter.signals('job', { except: [later!.seq] })]).toMatchObject([['job'], [{ text: 'value' }]]);
  });

  it('notifies a waiting claim at the commit', async () => {
    await adapter.release(await running(), WAIT);
    const waiting = adapter.claim({ ...CLAIM, waitMs: HOUR_MS });
    await eventually(() => hasRows(`UPDATE orchd.idle SET until = until + ${HOUR_MS} WHERE queue = 'default' RETURNING 1`));
    await (await sending()).query('COMMIT');
    expect(await waiting).toMatchObject([{ id: 'job' }]);
  });

  it('neither stores nor wakes anything after a rollback', async () => {
    await adapter.release(await running(), WAIT);
    await (await sending()).query('ROLLBACK');
    expect([await claimIds(), await hasLeftovers()]).toEqual([[], false]);
  });

  it('does not wake a job that was cancelled meanwhile, and keeps the signal for its retry', async () => {
    await adapter.release(await running(), WAIT);
    const transaction = await sending();
    await adapter.cancel('job');
    await transaction.query('COMMIT');
    expect(await claimIds()).toEqual([]);
    await adapter.redrive('job');
    expect([await claimIds(), await adapter.signals('job')]).toMatchObject([['job'], [{ text: 'value' }]]);
  });

  it.each<[string, NewJob, (job: JobRecord) => Promise<unknown>]>([
    ['deleted', JOB, (job) => adapter.release(job, WAIT).then(() => adapter.deleteJob(job.id))],
    ['removed', JOB, (job) => adapter.ack(job, null, { remove: true })],
    ['emptied', { ...JOB, dedupeKey: 'key' }, (job) => adapter.ack(job, null, { remove: true })],
  ])('leaves no row of a job that was %s before the commit', async (_, request, remove) => {
    const job = await running(request);
    const transaction = await sending();
    await remove(job);
    await transaction.query('COMMIT');
    expect(await adapter.signals('job')).toEqual([]);
    await reconcile();
    expect(await hasLeftovers()).toBe(false);
  });

  it.each([
    ['removed', JOB],
    ['emptied', { ...JOB, dedupeKey: 'key' }],
  ])('leaves no row of a job that was %s in a transaction that started earlier and commits later', async (_, request) => {
    const job = await running(request);
    const removal = await begin();
    await adapter.ack(job, null, { transaction: removal, remove: true });
    await (await sending()).query('COMMIT');
    await reconcile();
    await removal.query('COMMIT');
    await reconcile();
    expect(await hasLeftovers()).toBe(false);
  });

  it('stays usable after a rejection, and can signal a job that it has enqueued itself', async () => {
    await adapter.ack(await running({ ...JOB, id: 'done' }));
    const transaction = await begin();
    await expect(adapter.signal('job', 'go', '', { transaction })).rejects.toMatchObject({ code: 'not_found' });
    await expect(adapter.signal('done', 'go', '', { transaction })).rejects.toMatchObject({ code: 'already_finished' });
    const group = { key: 'acme', limit: 1, rate: { jobs: 1, perMs: 1 } };
    await adapter.enqueue([{ ...JOB, group }], { transaction });
    for (const isNew of [true, false]) expect(await adapter.signal('job', 'go', '\0', { transaction, key: 'a key \0' })).toBe(isNew);
    await transaction.query('COMMIT');
    expect([await adapter.get('job'), await adapter.signals('job')]).toMatchObject([{ group }, [{ key: 'a key \0', text: '\0' }]]);
  });

  it('makes a sender of the same key wait, and then reports a repeat', async () => {
    await running();
    const first = await sending('key');
    const transaction = await begin();
    await expect(adapter.signal('job', 'go', '', { transaction, key: 'key' })).rejects.toMatchObject({ code: 'storage_busy' });
    await first.query('COMMIT');
    expect(await adapter.signal('job', 'go', '', { transaction, key: 'key' })).toBe(false);
  });
});

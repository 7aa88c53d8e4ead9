import { readFileSync } from 'node:fs';
import pg from 'pg';
import type { JobRecord } from '../../../contract/index.js';
import { CLEAN_UP_VALUE } from '../../../shared-rules/saved-values.js';
import { CANCEL } from '../management/job-changes.sql.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { SAVE_AND_ARM, stepRow } from './saved-calls.js';

const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: 3_600_000 };

describePostgres('a clean-up on PostgreSQL', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let transaction: pg.Client;
  let job: JobRecord;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    adapter = new PostgresStorageAdapter({ url: server.url() });
    transaction = new pg.Client(server.url());
    await Promise.all([adapter.open(), transaction.connect()]);
  });

  beforeEach(async () => {
    await transaction.query('ROLLBACK; TRUNCATE orchd.job, orchd.saved; COMMIT; BEGIN');
    await adapter.enqueue([{ id: 'a', queue: 'default', type: 'noop', payload: '' }]);
    [job] = (await adapter.claim(CLAIM)) as [JobRecord];
  });

  afterAll(async () => {
    await Promise.all([transaction.end(), adapter.close()]);
    await server.stop();
  });

  /** Commits the open transaction once the call is waiting for it, or has finished without waiting. */
  async function commitDuring<T>(call: Promise<T>): Promise<T> {
    let hasFinished = false;
    void Promise.allSettled([call]).then(() => (hasFinished = true));
    while (!hasFinished && (await server.do('SELECT FROM pg_locks WHERE NOT granted')).length === 0);
    await transaction.query('COMMIT');
    return call;
  }

  it('is requested by a cancellation whose snapshot is older than the save', async () => {
    await transaction.query(SAVE_AND_ARM.text, [JSON.stringify([stepRow(job, CLEAN_UP_VALUE, '')]), '0']);
    expect(await commitDuring(adapter.cancel('a'))).toMatchObject({ cleanUp: 'requested' });
  });

  it('lets the renewal after the save report a cancellation that had not committed yet', async () => {
    await transaction.query(CANCEL.whole.batch.text, [['a'], ['active']]);
    const armed = adapter.save(job, CLEAN_UP_VALUE, '').then(() => adapter.extend([{ lease: job }], CLAIM.leaseMs));
    expect(await commitDuring(armed)).toEqual(['cancel_requested']);
  });

  it("accepts a step of the cancelled delivery in the application's transaction, but only the ack of the clean-up", async () => {
    await adapter.save(job, CLEAN_UP_VALUE, '');
    await adapter.cancel('a');
    await adapter.save(job, 'charge', '1', { transaction });
    await expect(adapter.ack(job, null, { transaction })).rejects.toMatchObject({ code: 'lease_lost' });
    await transaction.query('COMMIT; BEGIN');
    await adapter.release(job);
    await adapter.ack((await adapter.claim(CLAIM))[0]!, 'ignored', { transaction, remove: true });
    await transaction.query('COMMIT');
    expect(await adapter.get('a')).toMatchObject({ state: 'cancelled', cleanUp: 'done', result: null, starts: 2 });
    expect((await adapter.saved('a', { of: 'steps', prefix: 'charge' })).values).toHaveLength(1);
  });

  it('is read from the rows of version 4, which must never change', async () => {
    const text = readFileSync(new URL('../golden/data-4.json', import.meta.url), 'utf8');
    const { rows, jobs } = JSON.parse(text) as { rows: object[]; jobs: JobRecord[] };
    await transaction.query('INSERT INTO orchd.job SELECT * FROM json_populate_recordset(NULL::orchd.job, $1)', [JSON.stringify(rows)]);
    await transaction.query('COMMIT');
    expect((await adapter.list({ cursor: 'a' })).jobs).toEqual(jobs);
  });
});

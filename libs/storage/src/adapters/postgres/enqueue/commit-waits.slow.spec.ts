import pg from 'pg';
import type { NewJob } from '../../../contract/index.js';
import { eventually } from '../connection/server-proxy.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const JOB: NewJob = { queue: 'q', type: 'noop', payload: '' };
const CALLS: NewJob[][] = [
  [
    { ...JOB, id: 'parent', forChildren: true },
    { ...JOB, parent: 'parent' },
  ],
  [{ ...JOB, id: 'named' }],
  [{ ...JOB, unique: { key: 'only' } }],
];

describePostgres('enqueues that notify a waiting worker', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off', 'synchronous_standby_names=away', 'synchronous_commit=local');
  });

  afterAll(() => server.stop());

  const count = async (condition: string): Promise<number> => (await server.do(`SELECT FROM pg_stat_activity WHERE ${condition}`)).length;

  it('wait for a slow commit of another session for longer than for a locked key', async () => {
    const adapter = new PostgresStorageAdapter({ url: server.url() });
    const other = new pg.Client(server.url());
    await Promise.all([adapter.open(), other.connect()]);
    try {
      // This commit waits for a standby that does not exist, while it holds the lock that orders all notifications.
      await other.query(`INSERT INTO orchd.idle VALUES ('q', 'worker', ${Number.MAX_SAFE_INTEGER})`);
      const slowCommit = other.query('SET synchronous_commit = on; CREATE TABLE sale (); NOTIFY sales');
      await eventually(async () => (await count(`wait_event = 'SyncRep'`)) === 1);

      let hasSettled = false;
      const calls = CALLS.map((jobs) => adapter.enqueue(jobs).finally(() => (hasSettled = true)));
      const results = Promise.allSettled(calls);
      const isPastTimeout = `wait_event = 'object' AND query_start < now() - interval '1.1 s'`;
      await eventually(async () => hasSettled || (await count(isPastTimeout)) === CALLS.length);
      await server.do(`SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`);
      await slowCommit;
      expect(await results).toMatchObject(CALLS.map((jobs) => ({ value: jobs.map(() => ({ created: true })) })));
    } finally {
      await Promise.all([other.end(), adapter.close()]);
    }
  });
});

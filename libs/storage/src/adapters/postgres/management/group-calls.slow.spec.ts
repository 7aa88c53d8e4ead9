import pg from 'pg';
import type { NewJob } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { eventually } from '../connection/server-proxy.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { LOCK_HOLDS } from '../schema/group-hold-functions.sql.js';

const HOUR_MS = 3_600_000;
const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: HOUR_MS };
const inGroup = (key: string, perMs = HOUR_MS): NewJob => {
  return { queue: 'default', type: 'noop', payload: '', group: { key, limit: 5, rate: { jobs: 1, perMs } } };
};

describePostgres('the times of groups', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    adapter = new PostgresStorageAdapter({ url: server.url() });
    await adapter.open();
  });

  afterEach(() => server.do('TRUNCATE orchd.job, orchd.hint, orchd.group_hold, orchd.group_override'));

  afterAll(async () => {
    await adapter.close();
    await server.stop();
  });

  const heldKeys = async () => (await server.do('SELECT grp FROM orchd.group_hold ORDER BY grp')).map(({ grp }) => grp as string);

  it('are deleted by a probe once they have expired, and leave no hint while they last', async () => {
    await adapter.enqueue([inGroup('brief', 1), inGroup('long'), inGroup('long')]);
    await adapter.pauseGroup('default', 'paused', { forMs: 1 });
    await eventually(async () => {
      await adapter.checkHealth();
      return (await heldKeys()).length <= 1;
    });
    expect([await heldKeys(), await server.do('SELECT FROM orchd.hint')]).toEqual([['long'], []]);
  });

  it('wake the waiting claim of another process that does not poll, when the group is resumed', async () => {
    const other = new PostgresStorageAdapter({ url: server.url(), clock: new ManualClock() });
    await other.open();
    try {
      await adapter.pauseGroup('default', 'acme');
      await adapter.enqueue([inGroup('acme')]);
      const waiting = other.claim({ ...CLAIM, waitMs: HOUR_MS });
      const prolong = `UPDATE orchd.idle SET until = until + ${HOUR_MS} WHERE queue = 'default' RETURNING 1`;
      await eventually(async () => (await server.do(prolong)).length > 0);
      await adapter.resumeGroup('default', 'acme');
      expect(await waiting).toMatchObject([{ group: { key: 'acme' } }]);
    } finally {
      await other.close();
    }
  });

  it('are listed in part if a queue has too many overrides', async () => {
    await server.do(`INSERT INTO orchd.group_override SELECT 'default', i, 3 FROM generate_series(1, 5001) AS i`);
    expect(await adapter.groups('default', { limit: 1 })).toMatchObject({ groups: [{ key: '1' }], isPartial: true });
    expect(await adapter.groups('default', { key: '999' })).toMatchObject({ groups: [{ override: { limit: 3 } }], isPartial: false });
  });

  it('are not set by a rate that an override has removed while the admission waited for its lock', async () => {
    await adapter.enqueue([inGroup('acme')]);
    const [job] = await adapter.claim(CLAIM);
    await adapter.resumeGroup('default', 'acme');
    const operator = new pg.Client(server.url());
    await operator.connect();
    try {
      await operator.query(`BEGIN; SELECT ${LOCK_HOLDS}; INSERT INTO orchd.group_override VALUES ('default', 'acme', NULL, '{}')`);
      const releasing = adapter.release(job!);
      await eventually(async () => (await server.do(`SELECT FROM pg_locks WHERE NOT granted`)).length > 0);
      await Promise.all([operator.query('COMMIT'), releasing]);
    } finally {
      await operator.end();
    }
    expect(await heldKeys()).toEqual([]);
  });

  it('are listed in part if a queue has too many groups', async () => {
    await adapter.enqueue([inGroup('0'), inGroup('0'), inGroup('0')]);
    const copy = `to_jsonb(job) || jsonb_build_object('id', i::text, 'grp', i::text)`;
    await server.do(`
      INSERT INTO orchd.job SELECT copy.* FROM (SELECT * FROM orchd.job WHERE waits_for = 'group' LIMIT 1) AS job,
        generate_series(1, 5000) AS i, jsonb_populate_record(NULL::orchd.job, ${copy}) AS copy`);
    expect(await adapter.groups('default', { limit: 1 })).toMatchObject({ groups: [{ key: '0', waiting: 2 }], isPartial: true });
    expect(await adapter.groups('default', { key: '999' })).toMatchObject({ groups: [{ key: '999', waiting: 1 }], isPartial: false });
  });
});

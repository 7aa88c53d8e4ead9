import pg from 'pg';
import { eventually, ServerProxy } from '../connection/server-proxy.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const JOB = { queue: 'default', type: 'other', payload: '{}' };
const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000, waitMs: 30_000 };

describePostgres('a job that an open transaction has locked', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterAll(() => server.stop());

  it.each([
    ['delayed', ''],
    ['delayed', '?pool_mode=transaction'],
    ['ready', ''],
  ])('delays no other job if it is %s, causes no busy loop, and runs after the commit %s', async (state, query) => {
    const wire = new ServerProxy(server.port);
    const adapter = new PostgresStorageAdapter({ url: (await wire.open()) + query });
    const editor = new pg.Client(server.url());
    await Promise.all([adapter.open(), editor.connect()]);
    try {
      await editor.query('DELETE FROM orchd.job');
      await adapter.enqueue([{ ...JOB, id: 'locked', type: 'edited', delayMs: state === 'delayed' ? 3_600_000 : 0 }]);
      await editor.query('UPDATE orchd.job SET run_at = created_at');
      await editor.query('BEGIN; SELECT FROM orchd.job FOR UPDATE');
      await adapter.enqueue([
        { ...JOB, id: 'ready' },
        { ...JOB, id: 'delayed', delayMs: 100 },
      ]);
      for (const id of ['ready', 'delayed']) expect(await adapter.claim(CLAIM)).toMatchObject([{ id }]);

      const trips = () => wire.links.reduce((sum, { roundTrips }) => sum + roundTrips, 0);
      const [before, startedMs] = [trips(), performance.now()];
      const claiming = adapter.claim(CLAIM);
      await eventually(() => trips() > before + 80);
      expect(performance.now() - startedMs).toBeGreaterThan(800);
      await editor.query('COMMIT');
      expect(await claiming).toMatchObject([{ id: 'locked' }]);
    } finally {
      await editor.end();
      await adapter.close();
      await wire.close();
    }
  });

  it.each([false, true])('delays no ack of another job if it is running (remove: %s)', async (remove) => {
    const adapter = new PostgresStorageAdapter({ url: server.url() });
    const editor = new pg.Client(server.url());
    await Promise.all([adapter.open(), editor.connect()]);
    try {
      await editor.query('DELETE FROM orchd.job');
      await adapter.enqueue([{ ...JOB, id: 'locked' }, JOB, JOB]);
      const [locked, sameBatch, later] = await adapter.claim({ ...CLAIM, limit: 3 });
      await editor.query(`BEGIN; SELECT FROM orchd.job WHERE id = 'locked' FOR UPDATE`);
      const acks = [locked, sameBatch].map((job) => adapter.ack(job!, '1', { remove }));
      expect(await Promise.allSettled(acks)).toMatchObject([{ reason: { code: 'storage_busy' } }, { status: 'fulfilled' }]);
      await adapter.ack(later!, '1', { remove });
      await editor.query('COMMIT');
      await adapter.ack(locked!, '1', { remove });
      expect(await adapter.counts()).toMatchObject({ ready: 0, active: 0, done: remove ? 0 : 3 });
    } finally {
      await editor.end();
      await adapter.close();
    }
  });

  it('leaves a remote claim without jobs if the adapter closes while that claim is repeated', async () => {
    const wire = new ServerProxy(server.port);
    const adapter = new PostgresStorageAdapter({ url: await wire.open() });
    const editor = new pg.Client(server.url());
    await Promise.all([adapter.open(), editor.connect()]);
    try {
      await editor.query('DELETE FROM orchd.job');
      await adapter.claim({ ...CLAIM, waitMs: 0 });
      await adapter.enqueue([JOB]);
      await editor.query('BEGIN; SELECT FROM orchd.job FOR UPDATE');
      const trips = () => wire.links.reduce((sum, { roundTrips }) => sum + roundTrips, 0);
      const before = trips();
      const claimed = Promise.allSettled([adapter.claim({ ...CLAIM, waitMs: 0, holder: ['remote', 60_000] })]);
      await eventually(() => trips() > before + 1);
      await adapter.close();
      expect(await claimed).toEqual([{ status: 'fulfilled', value: [] }]);
    } finally {
      await editor.end();
      await adapter.close();
      await wire.close();
    }
  });

  it('is acked without an error if the lock outlasts the wait of other calls', async () => {
    const adapter = new PostgresStorageAdapter({ url: server.url() });
    const editor = new pg.Client(server.url());
    await Promise.all([adapter.open(), editor.connect()]);
    try {
      await editor.query('DELETE FROM orchd.job');
      await adapter.enqueue([JOB]);
      const [job] = await adapter.claim(CLAIM);
      await editor.query('BEGIN; SELECT FROM orchd.job FOR UPDATE');
      const acked = Promise.allSettled([adapter.ack(job!, '1')]);
      for (let wait = 0; wait < 3; wait++) await expect(adapter.cancel(job!.id)).rejects.toMatchObject({ code: 'storage_busy' });
      await editor.query('COMMIT');
      expect(await acked).toMatchObject([{ status: 'fulfilled' }]);
      expect(await adapter.get(job!.id)).toMatchObject({ state: 'done' });
    } finally {
      await editor.end();
      await adapter.close();
    }
  });
});

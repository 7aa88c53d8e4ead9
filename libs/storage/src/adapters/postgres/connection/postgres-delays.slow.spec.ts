import { setImmediate } from 'node:timers/promises';
import pg from 'pg';
import { realClock } from '../../../runtime/real-time.js';
import { ServedStorage } from '../../../remote-protocol/served-storage.fixture.js';
import { ManualClock } from '../../../testing/index.js';
import type { PostgresStorageOptions } from '../postgres-options.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { migrateSchema } from '../schema/migrations.js';
import { closeClient, connectClient } from './client.js';
import { eventually, ServerProxy } from './server-proxy.fixture.js';

const JOB = { queue: 'default', type: 'noop', payload: '{}' };
const CLAIM = { queue: 'default', limit: 1, owner: 'spec', leaseMs: 60_000 };

function blockEventLoop(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

describePostgres('delays between orchd and PostgreSQL', () => {
  let server: PostgresServer;
  let proxy: ServerProxy;
  let url: string;
  let other: pg.Client;
  const adapters: PostgresStorageAdapter[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await migrateSchema({ url: server.url(), schema: 'orchd' });
  });

  beforeEach(async () => {
    proxy = new ServerProxy(server.port);
    url = await proxy.open();
    other = new pg.Client(server.url());
    await other.connect();
    await other.query('DELETE FROM orchd.job; DROP FUNCTION IF EXISTS on_write CASCADE');
  });

  afterEach(async () => {
    await other.end();
    await proxy.close();
    await Promise.all(adapters.splice(0).map((adapter) => adapter.close()));
  });

  afterAll(() => server.stop());

  /** The default clock never advances, so the adapter sends no periodic probes. */
  async function open(query: string, options?: PostgresStorageOptions): Promise<PostgresStorageAdapter> {
    const adapter = new PostgresStorageAdapter({ url: url + query, clock: new ManualClock(), outageWaitMs: 0, ...options });
    adapters.push(adapter);
    await adapter.open();
    return adapter;
  }

  function onWrite(event: string, condition: string, expression: string): Promise<unknown> {
    return other.query(`
      CREATE FUNCTION on_write() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM ${expression} WHERE ${condition}; RETURN NULL; END$$;
      CREATE TRIGGER on_write AFTER ${event} ON orchd.job FOR EACH ROW EXECUTE FUNCTION on_write()`);
  }

  const countSessions = async (condition: string) =>
    (await server.do(`SELECT FROM pg_stat_activity WHERE application_name = 'orchd' AND ${condition}`)).length;

  it('does not commit a pooled claim or enqueue that runs after its timeout', async () => {
    const adapter = await open('?pool_mode=transaction&query_timeout=1500');
    await adapter.enqueue([JOB]);
    await other.query('BEGIN; LOCK orchd.job IN SHARE MODE');
    const failures = ['outcome_unknown', 'storage_unavailable'].map((code) => ({ reason: { code } }));
    expect(await Promise.allSettled([adapter.claim(CLAIM), adapter.enqueue([JOB])])).toMatchObject(failures);
    await other.query('COMMIT');
    await eventually(async () => (await countSessions(`state <> 'idle'`)) === 0);
    expect(await server.do('SELECT state FROM orchd.job')).toEqual([{ state: 'ready' }]);
  });

  it('repeats a transaction that the server terminated because its commit was late', async () => {
    const adapter = await open('?pool_mode=transaction');
    await other.query('CREATE SEQUENCE tries');
    await onWrite('INSERT', `nextval('tries') = 1`, `set_config('idle_in_transaction_session_timeout', '1', true)`);
    const held: Buffer[] = [];
    proxy.forward = (chunk, link) => {
      if (link !== proxy.links[0]) return true;
      held.push(chunk);
      if (chunk.includes('25P03')) link.client.write(Buffer.concat(held));
      return false;
    };
    await adapter.enqueue([JOB]);
    expect(await server.do('SELECT last_value::int AS tries FROM orchd.job, tries')).toEqual([{ tries: 2 }]);
  });

  it('replaces the idle connections after one has been silent', async () => {
    const adapter = await open('?query_timeout=1500');
    await other.query('BEGIN; LOCK orchd.job');
    const calls = [adapter.enqueue([JOB]), adapter.get('none')];
    await eventually(async () => (await countSessions(`wait_event_type = 'Lock'`)) === 2);
    await Promise.all([...calls, other.query('COMMIT')]);
    for (const { client } of proxy.links) client.unpipe().resume();
    await expect(adapter.get('none')).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(await adapter.get('none')).toBeNull();
  });

  it('is not writable without any connection, but stays writable behind a slow statement or with a slow probe', async () => {
    await other.query('CREATE ROLE limited LOGIN IN ROLE postgres');
    const clock = new ManualClock();
    const busy = await open('', { clock });
    await other.query('BEGIN; SELECT FROM orchd.idle FOR UPDATE');
    const small = await open('', { clock, connections: 1 });
    const limited = await open('', { clock, url: server.url('limited') });
    await server.do('ALTER ROLE limited CONNECTION LIMIT 0');
    await server.do(`SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename = 'limited'`);
    await other.query('LOCK orchd.schedule');
    const slow = small.schedules();
    await eventually(async () => (await countSessions(`wait_event_type = 'Lock'`)) === 1);

    clock.advance(1000);
    for (const adapter of adapters) void adapter.checkHealth();
    await eventually(() => busy.enqueue([JOB]).then(() => !limited.health().writable));
    expect(adapters.map((adapter) => adapter.health().reason)).toEqual([null, null, expect.stringMatching(/^no connection.*too many/)]);

    await other.query('COMMIT; ALTER ROLE limited CONNECTION LIMIT -1');
    await slow;
    await eventually(() => limited.health().writable);
  });

  it('reports an outage to the remote client of an idle service', async () => {
    const served = new ServedStorage();
    await served.serve(await open('', { clock: realClock }));
    const remote = served.client();
    await remote.open();
    await proxy.close();
    await eventually(async () => !(await remote.checkHealth()).writable);
    expect(remote.health().reason).toContain('PostgreSQL');
    await remote.close();
    await served.dispose();
  });

  it.each([
    { connections: 2, batches: 1 },
    { connections: 4, batches: 2 },
    { connections: 12, batches: 4 },
  ])('renews a lease while slow claims hold $batches of $connections connections', async ({ connections, batches }) => {
    const adapter = await open('', { connections });
    await adapter.enqueue(Array.from({ length: 7 }, () => JOB));
    const [lease] = await adapter.claim(CLAIM);
    await onWrite('UPDATE', `OLD.state = 'ready'`, 'pg_advisory_xact_lock_shared(1)');
    await other.query('SELECT pg_advisory_lock(1)');
    const claims: Promise<unknown[]>[] = [];
    for (; claims.length < 6; await setImmediate()) claims.push(adapter.claim(CLAIM));
    await eventually(async () => (await countSessions(`wait_event = 'advisory'`)) >= batches);
    expect(await adapter.extend([{ lease: lease! }], 60_000)).not.toContain('lost');
    expect(await countSessions(`wait_event = 'advisory'`)).toBe(batches);
    await other.query('SELECT pg_advisory_unlock(1)');
    expect((await Promise.all(claims)).flat()).toHaveLength(6);
  });

  it('does not count a blocked event loop against the timeouts of a login or a query', async () => {
    const client = await connectClient({ url: `${server.url()}?query_timeout=1000`, schema: 'orchd' });
    const connecting = connectClient({ url: `${server.url()}?connect_timeout=1`, schema: 'orchd' });
    const querying = client.query('SELECT 1 AS n');
    blockEventLoop(1100);
    expect((await querying).rows).toEqual([{ n: 1 }]);
    await Promise.all([client, await connecting].map(closeClient));
  });
});

import pg from 'pg';
import { hasCode, type JobRecord, type StorageAdapter } from '../../../contract/index.js';
import { itWaitsForItsServer } from '../../../outage/outage-cases.fixture.js';
import type { PostgresStorageOptions } from '../postgres-options.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { eventually, poolerError, ServerProxy } from './server-proxy.fixture.js';

/** The last statement of a listening connection is either LISTEN or its heartbeat. */
const IS_LISTENER = `(query LIKE 'LISTEN%' OR query LIKE '%AS is_writable')`;

function take(adapter: StorageAdapter, waitMs = 0): Promise<JobRecord[]> {
  return adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs });
}

/** The first call on a connection that was just lost may fail with one of these errors. */
function isOutage(error: unknown): false {
  if (hasCode(error, 'outcome_unknown') || hasCode(error, 'storage_unavailable')) return false;
  throw error;
}

const JOB = { queue: 'default', type: 'noop', payload: '{}' };

describePostgres('the adapter during a PostgreSQL outage', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  const warnings: string[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });

  beforeEach(async () => {
    adapter = new PostgresStorageAdapter({
      url: server.url(),
      outageWaitMs: 0,
      warn: (message) => {
        warnings.push(message);
      },
    });
    await adapter.open();
  });

  afterEach(async () => {
    await adapter.close();
  });

  afterAll(async () => {
    await server.stop();
  });

  it('keeps a waiting claim waiting, rejects other calls if they may not wait, and recovers when the server is back', async () => {
    const waiting = take(adapter, 60_000);
    await eventually(async () => (await server.do(`SELECT FROM orchd.idle WHERE queue = 'default'`)).length > 0);
    await server.crash();
    await eventually(() => !adapter.health().writable);
    await expect(adapter.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    await expect(adapter.counts()).rejects.toMatchObject({ code: 'storage_unavailable' });
    await server.begin();
    await eventually(() => adapter.health().writable);
    const [outcome] = await adapter.enqueue([JOB]);
    const [job] = await waiting;
    expect(job?.id).toBe(outcome!.id);
    await adapter.ack(job!);
    expect(warnings).toEqual(['PostgreSQL is not accepting writes', 'PostgreSQL is accepting writes again']);
  });

  it('is not writable while commits wait for a synchronous standby', async () => {
    const standby = async (name: string) => {
      await server.do(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
      await server.do('SELECT pg_reload_conf()');
    };
    await standby('gone');
    const calls: Promise<unknown>[] = [];
    await eventually(async () => {
      const isStalled = (await server.do(`SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)).length > 0;
      if (!isStalled) calls.push(adapter.enqueue([{ ...JOB, queue: 'stalled' }]));
      return !adapter.health().writable;
    });
    const { reason } = adapter.health();
    await standby('');
    expect(reason).toContain('standby');
    await Promise.all(calls);
    await eventually(() => adapter.health().writable);
  });

  it('deletes the registration of a waiting process an hour after it is gone', async () => {
    await server.do(`INSERT INTO orchd.idle VALUES ('old', 'gone', 1)`);
    await adapter.counts();
    await eventually(async () => (await server.do(`SELECT FROM orchd.idle WHERE process = 'gone'`)).length === 0);
  });

  it('makes open() wait for the server and report why', async () => {
    await server.crash();
    const late = new PostgresStorageAdapter({ url: server.url() });
    const opening = late.open();
    await eventually(() => late.health().reason?.includes('ECONNREFUSED') ?? false);
    await server.begin();
    await opening;
    expect(late.health().state).toBe('open');
    await late.close();
  });

  it('lets close() interrupt a waiting open()', async () => {
    await server.crash();
    const never = new PostgresStorageAdapter({ url: server.url() });
    const opening = expect(never.open()).rejects.toMatchObject({ code: 'storage_unavailable' });
    await never.close();
    await opening;
    await server.begin();
  });

  it('reconnects and receives cancellations again after every connection was terminated', async () => {
    await adapter.enqueue([JOB]);
    const [lease] = await take(adapter);
    await server.do(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'orchd'`);
    await eventually(() => adapter.counts().then(() => true, isOutage));
    const told = new Promise((resolve) => adapter.subscribe((event) => event.type === 'cancel_requested' && resolve(event.lease)));
    await eventually(async () => (await server.do(`SELECT FROM pg_stat_activity WHERE ${IS_LISTENER}`)).length > 0);
    await adapter.cancel(lease!.id);
    expect(await told).toEqual({ id: lease!.id, epoch: lease!.epoch });
    await adapter.release(lease!);
  });

  it('is not affected by idle_session_timeout', async () => {
    await server.do('ALTER SYSTEM SET idle_session_timeout = 200');
    await server.do('SELECT pg_reload_conf()');
    const patient = new PostgresStorageAdapter({
      url: server.url(),
      warn: (message) => {
        warnings.push(message);
      },
    });
    await patient.open();
    await Promise.all([adapter, patient].map((storage) => storage.onBroadcast('spec', () => undefined)));
    warnings.length = 0;
    for (let i = 0; i < 3; i++) {
      await new Promise((resolve) => setTimeout(resolve, 400));
      const [outcome] = await patient.enqueue([JOB]);
      expect((await patient.get(outcome!.id))!.state).toBe('ready');
      await patient.cancel(outcome!.id);
    }
    expect(await server.do(`SELECT count(*)::int AS listening FROM pg_stat_activity WHERE ${IS_LISTENER}`)).toEqual([{ listening: 2 }]);
    expect(warnings).toEqual([]);
    await patient.close();
    await server.do('ALTER SYSTEM RESET idle_session_timeout');
    await server.do('SELECT pg_reload_conf()');
  });

  it('reports that an idle application transaction was terminated, and drops its jobs', async () => {
    const transaction = new pg.Client({ connectionString: server.url() });
    const ended = new Promise((resolve) => transaction.on('error', resolve));
    await transaction.connect();
    await transaction.query('BEGIN');
    await transaction.query('SET LOCAL idle_in_transaction_session_timeout = 50');
    const [outcome] = await adapter.enqueue([JOB], { transaction });
    await ended;
    await expect(adapter.enqueue([JOB], { transaction })).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(await adapter.get(outcome!.id)).toBeNull();
  });
});

describePostgres('calls that wait for PostgreSQL', () => {
  let server: PostgresServer;
  let proxy: ServerProxy;
  let url: string;
  let tests = 0;
  const adapters: StorageAdapter[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });

  beforeEach(async () => {
    tests++;
    proxy = new ServerProxy(server.port);
    url = await proxy.open();
  });

  afterEach(async () => {
    await Promise.all(adapters.splice(0).map((adapter) => adapter.close()));
    await proxy.close();
  });

  afterAll(() => server.stop());

  async function open(options: PostgresStorageOptions): Promise<StorageAdapter> {
    const adapter = new PostgresStorageAdapter({ url, schema: `waiting_${tests}`, ...options });
    adapters.push(adapter);
    await adapter.open();
    return adapter;
  }

  /** Closes the connections, and makes new ones fail with the given error. */
  function refuse(code: string, message: string): void {
    proxy.accept = (client) => {
      client.once('data', () => client.end(poolerError('FATAL', code, message)));
      return false;
    };
    for (const { client } of proxy.links) client.destroy();
  }

  itWaitsForItsServer({
    open,
    stopServer: () => server.crash(),
    startServer: () => server.begin(),
    silenceConnections() {
      for (const { client } of proxy.links) client.unpipe().resume();
    },
  });

  it('waits for a server that is starting up, except in a transaction of the application', async () => {
    const adapter = await open({ outageWaitMs: 3_600_000 });
    refuse('57P03', 'the database system is starting up');
    await eventually(async () => (await adapter.checkHealth()).reason?.includes('starting up') ?? false);
    const waiting = adapter.enqueue([JOB]);
    const transaction = new pg.Client({ connectionString: server.url() });
    await transaction.connect();
    await transaction.query('BEGIN');
    await adapter.enqueue([JOB], { transaction });
    await transaction.query('COMMIT');
    await transaction.end();
    proxy.accept = () => true;
    await waiting;
    expect((await adapter.list()).jobs).toHaveLength(2);
  });

  it('does not wait for a server that rejects the login', async () => {
    const adapter = await open({ outageWaitMs: 3_600_000 });
    refuse('28P01', 'password authentication failed');
    await eventually(async () => !(await adapter.checkHealth()).writable);
    await expect(adapter.enqueue([JOB])).rejects.toThrow('authentication failed');
  });

  it('waits while the server is read-only', async () => {
    const adapter = await open({ outageWaitMs: 3_600_000 });
    await server.do('ALTER SYSTEM SET default_transaction_read_only = on');
    await server.do('SELECT pg_reload_conf()');
    await eventually(async () => !(await adapter.checkHealth()).writable);
    const waiting = adapter.enqueue([JOB]);
    await server.do('ALTER SYSTEM RESET default_transaction_read_only');
    await server.do('SELECT pg_reload_conf()');
    expect(await waiting).toMatchObject([{ created: true }]);
  });
});

describePostgres('a replica that is promoted', () => {
  const open: (() => Promise<void>)[] = [];

  afterEach(async () => {
    for (const close of open.splice(0).reverse()) await close();
  });

  it('continues with the replicated jobs, and never reuses an epoch that it missed (R3)', async () => {
    const primary = await PostgresServer.start('fsync=off');
    const address = new ServerProxy(primary.port);
    const adapter = new PostgresStorageAdapter({ url: await address.open() });
    open.push(
      () => primary.stop(),
      () => address.close(),
      () => adapter.close(),
    );
    await adapter.open();
    const [known] = await adapter.enqueue([JOB]);
    const replica = await primary.replica();
    const early = new PostgresStorageAdapter({ url: replica.url() });
    open.push(
      () => replica.stop(),
      () => early.close(),
    );
    const opening = early.open();
    await eventually(() => early.health().reason?.includes('replica') ?? false);

    // The replica stops following the primary.
    await replica.do(`ALTER SYSTEM SET primary_conninfo = ''`);
    await replica.do('SELECT pg_reload_conf()');
    await eventually(async () => (await primary.do('SELECT FROM pg_stat_replication')).length === 0);
    const [first] = await take(adapter);
    const [lost] = await adapter.enqueue([JOB]);
    await primary.stop();
    address.port = replica.port;
    await replica.do('SELECT pg_promote()');
    await opening;
    await eventually(() => adapter.health().writable && adapter.get(known!.id).then((job) => job !== null, isOutage));

    const [second] = await take(adapter);
    expect([second!.id, first!.id]).toEqual([known!.id, known!.id]);
    expect(second!.epoch).toBeGreaterThan(first!.epoch);
    await expect(adapter.ack(first!)).rejects.toMatchObject({ code: 'lease_lost' });
    await adapter.ack(second!);
    expect(await adapter.get(lost!.id)).toBeNull();
  });
});

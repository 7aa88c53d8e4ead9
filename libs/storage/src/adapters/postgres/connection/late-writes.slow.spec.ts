import { CALL_PAIRS, SUBJECT } from '../../../outage/abandoned-calls.fixture.js';
import { TcpProxy } from '../../../outage/tcp-proxy.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { migrateSchema } from '../schema/migrations.js';
import { eventually } from './server-proxy.fixture.js';

describePostgres('a call that reaches PostgreSQL after its timeout', () => {
  let server: PostgresServer;
  let wire: TcpProxy;
  let adapter: PostgresStorageAdapter;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await migrateSchema({ url: server.url(), schema: 'orchd' });
  });

  beforeEach(async () => {
    wire = await TcpProxy.before(server.port);
    adapter = new PostgresStorageAdapter({ url: `postgres://postgres@127.0.0.1:${wire.port}/postgres?query_timeout=1000` });
    await adapter.open();
  });

  afterEach(async () => {
    await adapter.close();
    await wire.close();
  });

  afterAll(() => server.stop());

  it.each(CALL_PAIRS)('has no effect if it is $title', async ({ before, older, newer, hasNewerState }) => {
    await before(adapter);
    wire.hold(({ kind, text }) => kind === 'request' && text.includes(SUBJECT) && !wire.isHolding);
    await Promise.allSettled([older(adapter)]);
    expect(wire.isHolding).toBe(true);
    await newer(adapter);
    await wire.deliver();
    expect(await hasNewerState(adapter)).toBe(true);
  });

  it.each(CALL_PAIRS)('precedes the next call if only the commit of $title is late', async ({ before, older, newer, hasNewerState }) => {
    await before(adapter);
    wire.hold(({ kind, text }) => kind === 'request' && text.includes('COMMIT -- orchd.') && !wire.isHolding);
    await expect(older(adapter)).rejects.toMatchObject({ code: 'outcome_unknown' });
    const waiting = newer(adapter);
    await eventually(async () => (await server.do('SELECT FROM pg_locks WHERE NOT granted')).length > 0);
    await wire.deliver();
    await waiting;
    expect(await hasNewerState(adapter)).toBe(true);
  });
});

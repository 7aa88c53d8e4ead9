import pg from 'pg';
import { InvalidArgumentError } from '../../../contract/index.js';
import { createStorage } from '../../../storage.factory.js';
import { freePort } from '../../../free-port.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { migrateSchema } from '../schema/migrations.js';
import { SCHEMA_VERSION } from '../schema/schema.sql.js';
import { checkServer, type ServerFacts } from './server-facts.js';

const SECRET = 'pa55word';

describe('a PostgreSQL storage with bad options', () => {
  it.each([
    ['postgresUrl', { url: 'localhost:5432' }],
    ['postgresUrl', { url: `mysql://me:${SECRET}@host/db` }],
    ['postgresUrl', { url: `postgres://me:${SECRET}/x@host/db` }],
    ['postgresUrl', { url: `postgres://me:${SECRET}#x@host/db` }],
    ['postgresUrl', { url: `postgres://me:${SECRET}@host/db?pipeline=maybe` }],
    ['schema', { schema: 'my jobs' }],
    ['connections', { connections: 0 }],
    ['password', { password: 1234 as unknown as string }],
    ['durability', { durability: 'high' as 'os' }],
    ['notify', { notify: 'no' as unknown as boolean }],
  ])('rejects its %s before it connects, and no message shows the password', (field, options) => {
    const make = (): unknown => new PostgresStorageAdapter(options);
    expect(make).toThrow(InvalidArgumentError);
    expect(make).toThrow(expect.objectContaining({ field, message: expect.not.stringContaining(SECRET) }));
  });
});

it('rejects a server that is too old, and reports the oldest supported version', () => {
  const facts: ServerFacts = {
    version: '13.21',
    number: 130_021,
    fsync: true,
    replicated: false,
    is_replica: false,
    is_pglite: false,
    encoding: 'UTF8',
    user: 'orchd',
    database: 'orchd',
  };
  expect(() => checkServer(facts)).toThrow('PostgreSQL 13.21 is too old: orchd needs 14 or newer');
  expect(() => checkServer({ ...facts, version: '14.0', number: 140_000 })).not.toThrow();
});

describePostgres('opening a PostgreSQL storage', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do(`CREATE ROLE narrow LOGIN PASSWORD '${SECRET}'`);
    await server.do(`CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0`);
  });

  afterAll(async () => {
    await server.stop();
  });

  async function openingError(url: string, schema = 'orchd'): Promise<string> {
    const adapter = new PostgresStorageAdapter({ url, schema });
    const error: unknown = await adapter.open().catch((reason: unknown) => reason);
    await adapter.close();
    expect(error).toMatchObject({ code: 'storage_unavailable' });
    const { message } = error as Error;
    expect(message).not.toContain(SECRET);
    expect(message).not.toContain('\n');
    return message;
  }

  it.each([
    [undefined, 'os'],
    ['replicated', 'replicated'],
  ] as const)('reports the durability that is declared as %s, on a server without fsync, as %s', async (postgresDurability, reported) => {
    const adapter = await createStorage({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: 'declared', postgresDurability });
    await adapter.open();
    const { durability } = adapter.capabilities;
    await adapter.close();
    expect(durability).toBe(reported);
  });

  it('creates the schema once for all processes that start at the same time', async () => {
    const adapters = Array.from({ length: 8 }, () => new PostgresStorageAdapter({ url: server.url(), schema: 'crowd' }));
    await Promise.all(adapters.map((adapter) => adapter.open()));
    await adapters[0]!.enqueue([{ id: 'one', queue: 'default', type: 'noop', payload: '' }]);
    expect((await adapters[7]!.get('one'))?.state).toBe('ready');
    await Promise.all(adapters.map((adapter) => adapter.close()));
  });

  it.each([
    ['is serializable by default', 'strict', `ALTER DATABASE strict SET default_transaction_isolation = 'serializable'`],
    ['publishes all of its tables', 'published', 'CREATE PUBLICATION changes FOR ALL TABLES'],
  ])('creates the schema in a database that %s', async (_, database, statement) => {
    await server.do(`CREATE DATABASE ${database}`);
    const url = server.url().replace(/[^/]*$/, database);
    const client = new pg.Client(url);
    await client.connect();
    await client.query(statement).finally(() => client.end());
    const adapters = Array.from({ length: 4 }, () => new PostgresStorageAdapter({ url }));
    try {
      await Promise.all(adapters.map((adapter) => adapter.open()));
      await adapters[0]!.enqueue([{ id: 'one', queue: 'default', type: 'noop', payload: '' }]);
      expect((await adapters[3]!.cancel('one')).state).toBe('cancelled');
    } finally {
      await Promise.all(adapters.map((adapter) => adapter.close()));
    }
  });

  it('reports which privileges a user lacks, and leaves nothing behind', async () => {
    expect(await openingError(server.url('narrow'))).toContain('CREATE SCHEMA orchd AUTHORIZATION "narrow"');
    expect(await server.do(`SELECT nspname FROM pg_namespace WHERE nspname = 'orchd'`)).toEqual([]);
    await server.do('CREATE SCHEMA orchd AUTHORIZATION narrow');
    const adapter = new PostgresStorageAdapter({ url: server.url(`narrow:${SECRET}`) });
    await adapter.open();
    await adapter.enqueue([{ queue: 'default', type: 'noop', payload: '' }]);
    await adapter.close();
  });

  it('needs only the privileges that `migrateSchema` grants', async () => {
    const place = { url: server.url(), schema: 'granted' };
    await server.do('CREATE ROLE "the app" LOGIN; CREATE ROLE reader LOGIN');
    expect(await migrateSchema(place)).toEqual({ before: null, after: SCHEMA_VERSION });
    expect(await openingError(server.url('the%20app'), 'granted')).toContain(
      'orchd postgres migrate --postgres-schema granted --grant the app',
    );
    await server.do('GRANT USAGE ON SCHEMA granted TO reader; GRANT SELECT ON ALL TABLES IN SCHEMA granted TO reader');
    expect(await openingError(server.url('reader'), 'granted')).toContain(
      'orchd postgres migrate --postgres-schema granted --grant reader',
    );
    for (let i = 0; i < 2; i++) expect(await migrateSchema(place, 'the app')).toEqual({ before: SCHEMA_VERSION, after: SCHEMA_VERSION });
    const adapter = new PostgresStorageAdapter({ url: server.url('the%20app'), schema: 'granted' });
    await adapter.open();
    await adapter.pause('default');
    await adapter.resume('default');
    await adapter.enqueue([{ queue: 'default', type: 'noop', payload: '' }]);
    const [job] = await adapter.claim({ queue: 'default', limit: 1, owner: 'spec', leaseMs: 1000, rate: { jobs: 1, perMs: 1000 } });
    await adapter.ack(job!);
    await adapter.forget(job!.id);
    await adapter.close();
    await expect(server.do('DROP TABLE granted.job', 'the%20app')).rejects.toThrow('must be owner');
  });

  it('grants all or nothing', async () => {
    const place = { url: server.url(), schema: 'half' };
    await expect(migrateSchema(place, 'typo')).rejects.toThrow('PostgreSQL rejected the statement: role "typo" does not exist');
    expect(await migrateSchema(place, 'narrow')).toMatchObject({ before: null });
    await expect(migrateSchema({ ...place, url: server.url('narrow') }, 'postgres')).rejects.toThrow('only the owner');
  });

  it('fails with one line if TLS cannot work, and reports that it is waiting if there is no server', async () => {
    expect(await openingError(`${server.url()}?sslmode=verify-full`)).toContain('does not support SSL');
    expect(await openingError(`${server.url()}?sslrootcert=missing.pem`)).toContain('missing.pem');
    const warnings: string[] = [];
    const warn = (message: string) => {
      warnings.push(message);
      void adapter.close();
    };
    const adapter: PostgresStorageAdapter = new PostgresStorageAdapter({ url: `postgres://me@127.0.0.1:${await freePort()}/db`, warn });
    await expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(warnings).toEqual(['waiting for PostgreSQL']);
  });

  it('leaves an empty schema alone if its user may not change it, and reports who can', async () => {
    await server.do('CREATE SCHEMA old; GRANT USAGE ON SCHEMA old TO narrow');
    const message = await openingError(server.url('narrow'), 'old');
    expect(message).toContain(`version 0, this orchd needs ${SCHEMA_VERSION}, and the user narrow may not change it`);
    expect(message).toContain('orchd postgres migrate');
    expect(await server.do(`SELECT relname FROM pg_class WHERE relnamespace = 'old'::regnamespace`)).toEqual([]);
  });

  it('rejects a database that does not exist or is not UTF-8', async () => {
    expect(await openingError(server.url('postgres', 'nowhere'))).toContain('"nowhere" does not exist');
    expect(await openingError(server.url(`nobody:${SECRET}`))).toContain('"nobody" does not exist');
    expect(await openingError(server.url('postgres', 'latin'))).toContain('UTF8');
  });

  it('rejects a newer schema and a foreign one, and changes neither', async () => {
    const adapter = new PostgresStorageAdapter({ url: server.url(), schema: 'newer' });
    await adapter.open();
    await adapter.close();
    await server.do('UPDATE newer.format SET version = 99');
    expect(await openingError(server.url(), 'newer')).toContain('version 99');
    await server.do('CREATE SCHEMA foreign_one; CREATE TABLE foreign_one.job (mine int)');
    expect(await openingError(server.url(), 'foreign_one')).toContain('belongs to something else');
    expect(await server.do(`SELECT count(*)::int AS tables FROM pg_class WHERE relnamespace = 'foreign_one'::regnamespace`)).toEqual([
      { tables: 1 },
    ]);
  });
});

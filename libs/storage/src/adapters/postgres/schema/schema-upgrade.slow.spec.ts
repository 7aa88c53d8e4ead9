import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import pg from 'pg';
import { SAVED_KINDS, type JobRecord, type NewJob } from '../../../contract/index.js';
import { moving } from '../../../testing/chapters/moving.js';
import { rate } from '../../../testing/chapters/rate.js';
import { walk } from '../../../testing/chapters/walk.js';
import { runCase } from '../../../testing/kit-case.js';
import { migrationScript } from './migration-script.js';
import { migrateSchema } from './migrations.js';
import { hasPgBouncer, PgBouncer } from '../connection/pgbouncer.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const JOB: NewJob = { queue: 'new', type: 'noop', payload: '' };
const IN_GROUP: NewJob = { ...JOB, group: { key: 'acme', limit: 1 } };

/** Each release's dump of the schema `golden`, and the records that the release returned for it. Never regenerate a released one. */
const golden = (file: string): string => readFileSync(join(import.meta.dirname, '../golden', file), 'utf8');

const DEFINITIONS = `
SELECT pg_get_indexdef(indexrelid) || indisvalid AS text FROM pg_index JOIN pg_class ON oid = indrelid WHERE relnamespace = 'golden'::regnamespace
UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'golden'::regnamespace
UNION ALL SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = 'golden.job'::regclass
UNION ALL SELECT concat_ws(' ', table_name, ordinal_position, column_name, udt_name, collation_name, is_nullable, column_default)
  FROM information_schema.columns WHERE table_schema = 'golden'
ORDER BY 1`;

describePostgres('the versions of the schema', () => {
  let server: PostgresServer;
  let current: unknown[];
  let schema = 'case_0';
  let cases = 0;
  const toClose: (() => Promise<unknown>)[] = [];

  const definitions = async (): Promise<unknown[]> => {
    const rows = (await server.do(DEFINITIONS.replaceAll("'golden", `'${schema}`))) as { text: string }[];
    return rows.map(({ text }) => text.replaceAll(`${schema}.`, 'golden.')).sort();
  };

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    await server.do('CREATE ROLE app LOGIN');
    await migrateSchema({ url: server.url(), schema });
    current = await definitions();
  });

  afterEach(async () => {
    for (const close of toClose.splice(0).reverse()) await close();
  });

  afterAll(async () => {
    await server.stop();
  });

  /** Restores a dump as a new schema, which the role `app` may use but not change. */
  async function restore(version: number): Promise<void> {
    schema = `case_${++cases}`;
    await server.do(golden(`schema-${version}.sql`).replaceAll(/\bgolden\b/g, schema));
    await server.do(`
      GRANT USAGE ON SCHEMA ${schema} TO app;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO app;
      GRANT ALL ON ALL SEQUENCES IN SCHEMA ${schema} TO app`);
  }

  async function open(url = server.url(), warnings: string[] = []): Promise<PostgresStorageAdapter> {
    const adapter = new PostgresStorageAdapter({ url, schema, warn: (message) => warnings.push(message) });
    toClose.push(() => adapter.close());
    await adapter.open();
    return adapter;
  }

  async function begin(statement: string): Promise<pg.Client> {
    const client = new pg.Client(server.url());
    toClose.push(() => client.end());
    await client.connect();
    await client.query(`BEGIN ISOLATION LEVEL REPEATABLE READ; ${statement}`);
    return client;
  }

  async function until(query: string): Promise<void> {
    while ((await server.do(query)).length === 0) await setTimeout(10);
  }

  const format = () => server.do(`SELECT * FROM ${schema}.format`);
  const upgraded = () => until(`SELECT FROM ${schema}.format WHERE to_jsonb(format) ->> 'schema_version' = '3'`);

  it.each([1, 2, 3])('reads everything that was stored in version %d, whose tables then equal new ones', async (version) => {
    await restore(version);
    const adapter = await open();
    await upgraded();
    const { jobs: listed } = await adapter.list();
    const saved = await Promise.all(SAVED_KINDS.map(async (of) => (await adapter.saved('parent', { of })).values));
    // Version 1 stored the owner of an active job, but did not return it.
    const jobs = listed.map((job) => (version === 1 && job.owner === 'web-1' ? { ...job, owner: undefined } : job));
    const added = version >= 3 && { signals: await adapter.signals('awaiting'), groups: await adapter.groups('tenants') };
    expect({ jobs, saved: saved.flat(), schedules: await adapter.schedules(), queues: await adapter.queues(), ...added }).toEqual(
      JSON.parse(golden(`schema-${version}.json`)),
    );
    expect(await definitions()).toEqual(current);
  });

  function psql(script: string): Promise<unknown> {
    const running = promisify(execFile)('psql', ['-X', '-v', 'ON_ERROR_STOP=1', server.url()]);
    // After an error, psql exits without reading the rest of the script.
    running.child.stdin!.on('error', () => undefined).end(script);
    return running;
  }

  it.each([0, 1, 2, 3])('gets the same schema and privileges from the printed script as from a migration (version %d)', async (version) => {
    const role = `role "${version}" orchd.$step$`;
    await server.do(`CREATE ROLE ${pg.escapeIdentifier(role)}`);
    const after = async (migrate: () => unknown): Promise<unknown[]> => {
      if (version === 0) schema = `case_${++cases}`;
      else await restore(version);
      await migrate();
      const privileges = await server.do(`
        SELECT relname AS name, relowner AS owner, ARRAY(SELECT unnest(relacl)::text ORDER BY 1) AS acl
        FROM pg_class WHERE relnamespace = '${schema}'::regnamespace
        UNION ALL SELECT proname, proowner, ARRAY(SELECT unnest(proacl)::text ORDER BY 1)
        FROM pg_proc WHERE pronamespace = '${schema}'::regnamespace ORDER BY 1`);
      return [await definitions(), privileges, await format(), await server.do(`SELECT id, state FROM ${schema}.job ORDER BY id`)];
    };
    const migrated = await after(() => migrateSchema({ url: server.url(), schema }, role));
    expect(await after(() => psql(migrationScript(schema, role)))).toEqual(migrated);
    expect(await after(() => psql(migrationScript(schema, role).repeat(2)))).toEqual(migrated);
  });

  it('is not changed by the printed script if it is newer or belongs to something else', async () => {
    await restore(3);
    await server.do(`UPDATE ${schema}.format SET version = 99; CREATE SCHEMA shop; CREATE TABLE shop.sale ()`);
    await expect(psql(migrationScript(schema))).rejects.toThrow('written by a newer orchd');
    await psql(`\\set ON_ERROR_STOP 0\n${migrationScript('shop', 'app')}`);
    expect(await server.do(`SELECT relname, relacl FROM pg_class WHERE relnamespace = 'shop'::regnamespace`)).toEqual([
      { relname: 'sale', relacl: null },
    ]);
  });

  it('continues the groups and parents that were stored in version 2', async () => {
    await restore(2);
    const warnings: string[] = [];
    const adapter = await open(server.url('app'), warnings);
    expect(warnings).toContainEqual(expect.stringMatching(/has version 3, .* orchd postgres migrate/));
    for (const id of ['holder', 'child']) await adapter.cancel(id);
    expect([await adapter.get('parked'), await adapter.get('parent')]).toMatchObject([{ state: 'ready' }, { state: 'ready' }]);
  });

  it.each<[string, (adapter: PostgresStorageAdapter) => Promise<unknown>]>([
    ['a group', (adapter) => adapter.enqueue([IN_GROUP])],
    [
      'a unique key in a transaction',
      async (adapter) => adapter.enqueue([{ ...JOB, unique: { key: 'k' } }], { transaction: await begin('') }),
    ],
    ['a step', async (adapter) => adapter.save((await adapter.list({ queue: 'new' })).jobs[0]!, 'step', '')],
    ['a wait for children', async (adapter) => adapter.release((await adapter.list({ queue: 'new' })).jobs[0]!, { forChildren: true })],
    ['a removal option', (adapter) => adapter.enqueue([{ ...JOB, removeOnDead: true }])],
    ['an ack with removal', async (adapter) => adapter.ack((await adapter.list({ queue: 'new' })).jobs[0]!, null, { remove: true })],
    ['a timed pause', (adapter) => adapter.pause('new', { forMs: 1000 })],
    ['an extended schedule', (adapter) => adapter.changeSchedule({ name: 'user:1', expected: null, next: { text: 'text', dueAt: 1 } })],
  ])('stays readable for version 1 until the first use of %s', async (_, use) => {
    await restore(1);
    expect(await migrateSchema({ url: server.url(), schema })).toEqual({ before: 1, after: 3, added: expect.arrayContaining(['record']) });
    const adapter = await open(server.url('app'));
    await adapter.enqueue([JOB]);
    await adapter.claim({ queue: 'new', limit: 1, owner: 'spec', leaseMs: 60_000, maxActive: 1 });
    await adapter.changeRecord({ kind: 'spec', name: 'name', text: 'text', durable: true });
    await adapter.redrive('cancelled');
    await adapter.updateJob('cancelled', { payload: 'new', priority: 1, runAt: Number.MAX_SAFE_INTEGER });
    await adapter.deleteJob('cancelled');
    expect(await format()).toEqual([{ version: 1, schema_version: 3 }]);
    await use(adapter);
    expect(await format()).toEqual([{ version: 2, schema_version: 3 }]);
  });

  it.each(['COMMIT', 'ROLLBACK'])('does not wait for a first use from SQL, and raises the version after its %s', async (end) => {
    schema = `case_${++cases}`;
    const adapter = await open();
    await adapter.enqueue([JOB, JOB]);
    const [stepping, acked] = await adapter.claim({ queue: 'new', limit: 2, owner: 'spec', leaseMs: 600_000 });
    const transaction = await begin(`SELECT ${schema}.enqueue('noop', group_key => 'acme')`);
    await adapter.enqueue([IN_GROUP], { transaction });
    await adapter.save(stepping!, 'step', '', { transaction });
    await adapter.ack(acked!, null, { transaction, remove: true });
    await adapter.enqueue([IN_GROUP]);
    expect(await format()).toMatchObject([{ version: 1 }]);
    await transaction.query(end);
    while ((await server.do(`SELECT FROM ${schema}.format WHERE version = 2`)).length === 0) await adapter.checkHealth();
  });

  it('rejects a signal in the transaction that delays the upgrade of version 2, and accepts it afterwards', async () => {
    await restore(2);
    const transaction = await begin(`LOCK TABLE ${schema}.job IN ROW EXCLUSIVE MODE`);
    const adapter = await open();
    await expect(adapter.signal('ready', 'go', '', { transaction })).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(await adapter.enqueue([IN_GROUP], { transaction })).toMatchObject([{ created: true }]);
    await transaction.query('COMMIT');
    await upgraded();
    expect(await definitions()).toEqual(current);
    expect(await adapter.signal('ready', 'go', '', { transaction: await begin('') })).toBe(true);
  });

  const USES_OF_3: [string, (adapter: PostgresStorageAdapter, job: JobRecord) => Promise<unknown>][] = [
    ['group.rate', (adapter) => adapter.enqueue([{ ...JOB, group: { key: 'acme', limit: 1, rate: { jobs: 1, perMs: 1 } } }])],
    ['holdGroup', (adapter, job) => adapter.release(job, { holdGroup: true, inMs: 1 })],
    ['key', (adapter) => adapter.pauseGroup('new', 'acme')],
    ['name', (adapter, job) => adapter.signal(job.id, 'go', '')],
    ['forSignal', (adapter, job) => adapter.release(job, { forSignal: { name: 'go', seen: 0 } })],
  ];

  it.each(USES_OF_3)('needs version 3 for %s, and stays readable for version 2 until that is first used', async (field, use) => {
    await restore(2);
    const adapter = await open(server.url('app'));
    await adapter.enqueue([IN_GROUP, IN_GROUP]);
    const [job] = await adapter.claim({ queue: 'new', limit: 1, owner: 'spec', leaseMs: 60_000 });
    const useHarmlessly = async (): Promise<string | undefined> => {
      await adapter.resumeGroup('new', 'acme');
      expect([await adapter.signals(job!.id), await adapter.groups('new')]).toMatchObject([[], { groups: [{ waiting: 1, slots: 1 }] }]);
      await adapter.save(job!, 'step', '', { note: 'note' });
      return (await adapter.saved(job!.id, { of: 'steps' })).values[0]!.note;
    };
    expect(await useHarmlessly()).toBeUndefined();
    await expect(use(adapter, job!)).rejects.toMatchObject({ field, message: expect.stringContaining('orchd postgres migrate') });
    await migrateSchema({ url: server.url(), schema });
    await expect(adapter.signal('missing', 'go', '')).rejects.toMatchObject({ code: 'not_found' });
    expect([await useHarmlessly(), await format()]).toEqual(['note', [{ version: 2, schema_version: 3 }]]);
    await use(adapter, job!);
    expect(await format()).toEqual([{ version: 3, schema_version: 3 }]);
  });

  it('works on version 1 for a role that may not upgrade it', async () => {
    for (const kitCase of [walk.cases[0]!, moving.cases[0]!, rate.cases[0]!]) {
      await restore(1);
      await server.do(`TRUNCATE ${schema}.job, ${schema}.paused`);
      const adapter = new PostgresStorageAdapter({ url: server.url('app'), schema });
      const reopen = () => adapter.close().then(() => open(server.url('app')));
      const fixture = { adapter, dispose: () => adapter.close(), advance: (ms: number) => setTimeout(ms), reopen, crash: reopen };
      await runCase(kitCase, { create: () => fixture });
    }
  });

  it('gives that role the remedy for the new options, and accepts them after the upgrade without a restart', async () => {
    await restore(1);
    const warnings: string[] = [];
    const adapter = await open(server.url('app'), warnings);
    const message = expect.stringContaining(`run as its owner: orchd postgres migrate --postgres-schema ${schema}`);
    const transaction = await begin('SET LOCAL ROLE app');
    for (const options of [{}, { transaction }])
      await expect(adapter.enqueue([IN_GROUP], options)).rejects.toMatchObject({ code: 'invalid_argument', field: 'group', message });
    for (const created of [true, false])
      expect(await adapter.enqueue([{ ...JOB, id: 'plain', fingerprint: 'same' }], { transaction })).toMatchObject([{ created }]);
    await transaction.query('COMMIT');
    const [job] = await adapter.claim({ queue: 'new', limit: 1, owner: 'spec', leaseMs: 60_000 });
    await expect(adapter.save(job!, 'step', '')).rejects.toMatchObject({ message });
    await adapter.ack(job!, null, { transaction: await begin('') });
    await toClose.pop()!();
    expect([await adapter.getByKey('noop', 'key'), (await adapter.saved('plain', { of: 'steps' })).values]).toEqual([null, []]);
    for (let i = 0; i < 2; i++) await migrateSchema({ url: server.url(), schema });
    expect(await adapter.enqueue([IN_GROUP, IN_GROUP])).toMatchObject([{ state: 'ready' }, { state: 'delayed' }]);
    const missing = ['record', 'insert_jobs', 'enqueue'].map((name): unknown => expect.stringContaining(`${schema}.${name} is missing`));
    expect(warnings).toEqual([...missing, message]);
  });

  it('keeps the records of that role in its process until the owner has added the table', async () => {
    await restore(1);
    const [before, other] = [await open(server.url('app')), await open(server.url('app'))];
    await before.changeRecord({ kind: 'spec', name: 'name', text: 'local' });
    expect([before.capabilities.records, await before.listRecords('spec'), await other.listRecords('spec')]).toMatchObject([
      false,
      [{ text: 'local' }],
      [],
    ]);
    const [owner, after] = [await open(), await open(server.url('app'))];
    await after.changeRecord({ kind: 'spec', name: 'name', text: 'shared' });
    expect([after.capabilities.records, await owner.listRecords('spec')]).toMatchObject([true, [{ text: 'shared' }]]);
  });

  it.each(hasPgBouncer ? ['directly', 'behind PgBouncer'] : ['directly'])(
    'is upgraded by processes that start together, %s',
    async (how) => {
      await restore(1);
      const pooler = how === 'directly' ? null : await PgBouncer.start(server, 'transaction');
      if (pooler !== null) toClose.push(() => pooler.stop());
      const warnings: string[] = [];
      await Promise.all(Array.from({ length: 4 }, () => open(pooler?.url, warnings)));
      await upgraded();
      expect(await definitions()).toEqual(current);
      expect(warnings.filter((warning) => warning.includes('failed'))).toEqual([]);
    },
  );

  it('starts and accepts jobs while an open transaction delays the upgrade', async () => {
    await restore(1);
    const transaction = await begin(`LOCK TABLE ${schema}.job IN ROW EXCLUSIVE MODE`);
    const adapter = await open();
    expect(await adapter.enqueue([JOB])).toMatchObject([{ state: 'ready' }]);
    await expect(adapter.enqueue([IN_GROUP])).rejects.toMatchObject({
      code: 'storage_unavailable',
      message: expect.stringContaining('until the upgrade'),
    });
    await transaction.query('COMMIT');
    await upgraded();
    expect(await adapter.enqueue([IN_GROUP])).toMatchObject([{ state: 'ready' }]);
  });

  it.each(['its connection is terminated', 'its process stops'])('finishes an index build after %s', async (how) => {
    await restore(1);
    const snapshot = await begin('SELECT');
    const first = await open();
    const building = `FROM pg_stat_activity WHERE query LIKE 'CREATE INDEX CONCURRENTLY%' AND wait_event = 'virtualxid'`;
    await until(`SELECT ${building}`);
    if (how === 'its connection is terminated') await server.do(`SELECT pg_terminate_backend(pid, 60000) ${building}`);
    await first.close();
    expect(await server.do(`SELECT FROM pg_index WHERE indrelid = '${schema}.job'::regclass AND NOT indisvalid`)).toHaveLength(1);
    await Promise.all([migrateSchema({ url: server.url(), schema }), snapshot.query('COMMIT')]);
    expect(await definitions()).toEqual(current);
  });

  it('gives the new objects the owner of the tables if a superuser upgrades them', async () => {
    await restore(1);
    await server.do(`ALTER TABLE ${schema}.job OWNER TO app`);
    await migrateSchema({ url: server.url(), schema });
    const owned = `SELECT relname FROM pg_class WHERE relnamespace = '${schema}'::regnamespace AND relkind = 'r' AND relowner = 'app'::regrole`;
    expect(await server.do(`${owned} ORDER BY 1`)).toEqual([
      { relname: 'group_hold' },
      { relname: 'hint' },
      { relname: 'job' },
      { relname: 'record' },
      { relname: 'saved' },
    ]);
  });
});

import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { createQueue } from 'orchd';
import { migrateSchema, migrationScript, postgres } from 'orchd/storage/postgres';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';

const PAGE = new Guide('storages/postgres.md');
const KEEP_ALL = { keepFinishedMs: 0, keepFinished: 0, keepDeadMs: 0 };
const UNTUNED = ['fillfactor=70'];
const TUNED = [...UNTUNED, 'autovacuum_vacuum_scale_factor=0.01', 'vacuum_index_cleanup=on'];
const RESET = 'ALTER TABLE orchd.job RESET (autovacuum_vacuum_scale_factor, vacuum_index_cleanup)';

describePostgres('the maintenance of the job table', () => {
  let server: PostgresServer;
  const warnings: string[] = [];
  const toClose: (() => Promise<unknown>)[] = [];

  const warn = (message: string): number => warnings.push(message);
  const migrate = (on = server) => migrateSchema({ url: on.url(), schema: 'orchd' }, 'app');
  const settings = async (on = server): Promise<unknown> =>
    ((await on.do(PAGE.section('Vacuum').source(0, 'sql'))) as [{ reloptions: string[] }])[0].reloptions;

  async function open(user?: string): Promise<ReturnType<typeof postgres>> {
    const adapter = postgres({ url: server.url(user), warn });
    toClose.push(() => adapter.close());
    await adapter.open();
    return adapter;
  }

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off', 'autovacuum=off');
    await server.do('CREATE ROLE app LOGIN');
  });

  beforeEach(async () => {
    await server.do('DROP SCHEMA IF EXISTS orchd CASCADE');
    await migrate();
    warnings.length = 0;
  });

  afterEach(async () => {
    for (const close of toClose.splice(0).reverse()) await close();
  });

  afterAll(() => server.stop());

  it('starts with the vacuum settings in a new schema', async () => {
    await server.do('DROP SCHEMA orchd CASCADE');
    await open();
    expect(await settings()).toEqual(TUNED);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['a migration', () => migrate()],
    ['the printed script', () => server.do(migrationScript('orchd'))],
    ['a worker', async () => (await open()).prune(KEEP_ALL)],
  ])('gets only the missing settings from %s', async (_, tune) => {
    await server.do(RESET);
    await tune();
    expect(await settings()).toEqual(TUNED);
    await server.do(`${RESET}, SET (autovacuum_vacuum_scale_factor = 0.3)`);
    await tune();
    expect(await settings()).toEqual([...UNTUNED, 'autovacuum_vacuum_scale_factor=0.3', 'vacuum_index_cleanup=on']);
    expect(await server.do('SELECT * FROM orchd.format')).toEqual([{ version: 1, schema_version: 5 }]);
  });

  it('keeps a lower scale factor of the server', async () => {
    const eager = await PostgresServer.start('fsync=off', 'autovacuum_vacuum_scale_factor=0.001');
    toClose.push(() => eager.stop());
    await eager.do('CREATE ROLE app');
    await migrate(eager);
    expect(await settings(eager)).toEqual([...UNTUNED, 'vacuum_index_cleanup=on']);
  });

  it('does not warn a user who does not own the table', async () => {
    await server.do(RESET);
    await (await open('app')).prune(KEEP_ALL);
    expect([await settings(), warnings]).toEqual([UNTUNED, []]);
  });

  it('skips a locked table, and tries only once in a process', async () => {
    await server.do(RESET);
    const admin = new pg.Client(server.url());
    toClose.push(() => admin.end());
    await admin.connect();
    await admin.query('BEGIN; LOCK TABLE orchd.job IN SHARE UPDATE EXCLUSIVE MODE');
    const adapter = await open();
    await Promise.all([adapter.prune(KEEP_ALL), migrate()]);
    await admin.query('COMMIT');
    await adapter.prune(KEEP_ALL);
    expect([await settings(), warnings]).toEqual([UNTUNED, []]);
  });

  it.each([
    ['orchd.job_pkey', 'id'],
    ['orchd.job_key', 'dedupeKey'],
  ])('shows that %s is bloated, and rebuilds it while each %s runs once', async (index, field) => {
    const section = PAGE.section('Reindexing');
    const limit = Number(section.quote(/is\s+above\s+(\d+)/));
    const reindex = section.quote(new RegExp(`^(REINDEX .* ${index};)$`, 'm'));
    const bytesPerJob = async (): Promise<number> => {
      const rows = (await server.do(section.source(0, 'sql'))) as { name: string; bytes_per_job: string }[];
      return Number(rows.find(({ name }) => name === index)?.bytes_per_job);
    };
    const indexBytes = async (): Promise<number> =>
      ((await server.do(`SELECT pg_relation_size('${index}')::int AS bytes`)) as [{ bytes: number }])[0].bytes;
    const ran: unknown[] = [];
    const queue = await createQueue({
      storage: 'postgres',
      postgresUrl: server.url(),
      handlers: { mail: ({ payload }) => ran.push(payload) },
      log: { debug: () => undefined, warn: () => undefined, error: warn },
    });
    toClose.push(() => queue.close());
    const delayed = { type: 'mail', delayMs: 86_400_000 };
    await queue.enqueueMany(
      Array.from({ length: 10_000 }, (_, i) => ({ ...delayed, payload: i % 100, dedupeKey: `order-${1_000_000 + i}` })),
    );
    expect(await bytesPerJob()).toBeLessThan(limit);
    await server.do(`DELETE FROM orchd.job WHERE payload <> '0'`);
    await server.do('VACUUM orchd.job');
    expect(await bytesPerJob()).toBeGreaterThan(limit);
    const bloated = await indexBytes();

    const names: string[] = [];
    const produce = async (): Promise<void> => {
      for (let i = 0; i < 40; i++) {
        const name = `mail-${names.length}`;
        const request = { type: 'mail', payload: name, [field]: name };
        names.push(name);
        await Promise.all([queue.enqueue(request), queue.enqueueAndWait(request)]);
      }
    };
    const rebuild = async (): Promise<void> => {
      for (let i = 0; i < 1000 && ran.length < 200; i++) await server.do(reindex);
    };
    await Promise.all([rebuild(), ...Array.from({ length: 5 }, produce)]);

    expect([ran.sort(), warnings]).toEqual([names.sort(), []]);
    expect(await bytesPerJob()).toBeLessThan(limit);
    expect(await indexBytes()).toBeLessThan(bloated / 5);
  });
});

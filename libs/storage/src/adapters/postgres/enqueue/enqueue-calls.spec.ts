import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { inSchema } from '../connection/statement.sql.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { READ_FORMAT } from '../schema/schema.sql.js';

const OPTIONS = [
  {},
  { priority: 8, meta: { tenant: 'a"b\\' } },
  { payload: '"NULL {é}"', maxAttempts: 2, timeoutMs: 1234 },
  { delayMs: 60_000 },
  { runAt: 1 },
];

describePostgres('a job that is enqueued alone', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
    // This role owns no table, so it cannot upgrade a schema.
    await server.do('CREATE ROLE writer LOGIN IN ROLE pg_read_all_data, pg_write_all_data');
  });

  afterAll(() => server.stop());

  it.each([1, 2, 3])('is stored like a job in a batch, with version %d of the schema', async (version) => {
    const schema = `version_${version}`;
    const dump = readFileSync(join(import.meta.dirname, `../golden/schema-${version}.sql`), 'utf8');
    await server.do(dump.replaceAll(/\bgolden\b/g, schema));
    await server.do(`GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO writer; GRANT ALL ON ALL SEQUENCES IN SCHEMA ${schema} TO writer`);
    const adapter = new PostgresStorageAdapter({ url: server.url('writer'), schema });
    await adapter.open();
    const options = version === 1 ? OPTIONS : [...OPTIONS, { removeOnDead: true }];
    const jobs = options.map((option) => ({ queue: 'compared', type: 'noop', payload: '{}', ...option }));
    const outcomes = await adapter.enqueue(jobs);
    for (const job of jobs) outcomes.push(...(await adapter.enqueue([job])));
    await adapter.close();
    expect(await server.do(inSchema(READ_FORMAT, schema))).toMatchObject([{ schema_version: version }]);
    const rows = await server.do(`
      SELECT to_jsonb(job) - '{id,turn,created_at,run_at}'::text[] AS columns, run_at - created_at AS delay
      FROM ${schema}.job WHERE queue = 'compared' ORDER BY turn`);
    const results = outcomes.map((outcome, i) => ({ ...outcome, id: null, row: rows[i] as unknown }));
    expect(rows).toHaveLength(2 * jobs.length);
    expect(results.slice(jobs.length)).toEqual(results.slice(0, jobs.length));
  });
});

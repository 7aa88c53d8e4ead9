import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const OPTIONS = [
  {},
  { priority: 8, meta: { tenant: 'a"b\\' } },
  { payload: '"NULL {é}"', maxAttempts: 2, timeoutMs: 1234 },
  { delayMs: 60_000 },
  { runAt: 1 },
  { removeOnDead: true },
];

describePostgres('a job that is enqueued alone', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });

  afterAll(() => server.stop());

  it('is stored like a job in a batch', async () => {
    const adapter = new PostgresStorageAdapter({ url: server.url() });
    await adapter.open();
    const jobs = OPTIONS.map((option) => ({ queue: 'compared', type: 'noop', payload: '{}', ...option }));
    const outcomes = await adapter.enqueue(jobs);
    for (const job of jobs) outcomes.push(...(await adapter.enqueue([job])));
    await adapter.close();
    const rows = await server.do(`
      SELECT to_jsonb(job) - '{id,turn,created_at,run_at}'::text[] AS columns, run_at - created_at AS delay
      FROM orchd.job WHERE queue = 'compared' ORDER BY turn`);
    const results = outcomes.map((outcome, i) => ({ ...outcome, id: null, row: rows[i] as unknown }));
    expect(rows).toHaveLength(2 * jobs.length);
    expect(results.slice(jobs.length)).toEqual(results.slice(0, jobs.length));
  });
});

import type { PrunePolicy } from '../../../contract/index.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const IDS = ['a', 'b', 'c', 'd', 'e', 'f'];
const KEEP_ONE: PrunePolicy = { keepFinished: 1, keepFinishedMs: 0, keepDeadMs: 0 };

describePostgres('the large results of deleted children', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let cases = 0;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });
  afterEach(() => adapter.close());
  afterAll(() => server.stop());

  it.each<[string, () => Promise<unknown>, number[]]>([
    ['a prune', () => adapter.prune(KEEP_ONE), [2, 2, 1]],
    ['a prune by queue', () => adapter.prune({ ...KEEP_ONE, queues: { default: KEEP_ONE } }), [2, 2, 1]],
    ['concurrent deletions', () => Promise.all(IDS.map((id) => adapter.deleteJob(id))), [2, 2, 2]],
  ])('move in several transactions for %s, so that none times out', async (_, remove, moves) => {
    const schema = `case_${++cases}`;
    adapter = new PostgresStorageAdapter({ url: server.url(), schema });
    await adapter.open();
    const job = { queue: 'default', type: 'any', payload: '' };
    await adapter.enqueue([{ ...job, id: 'parent', queue: 'parents' }, ...IDS.map((id) => ({ ...job, id, parent: 'parent' }))]);
    const children = await adapter.claim({ queue: 'default', limit: 6, owner: 'test', leaseMs: 60_000 });
    for (const child of children) await adapter.ack(child, 'x'.repeat(4 * 2 ** 20));
    await remove();
    const byTransaction = `SELECT count(*)::int FROM ${schema}.saved WHERE NOT omitted GROUP BY xmin::text ORDER BY min(name)`;
    expect(await server.do(byTransaction)).toEqual(moves.map((count) => ({ count })));
  });

  it('are imported in several transactions, and are not kept for a parent whose key is in use', async () => {
    const schema = `case_${++cases}`;
    adapter = new PostgresStorageAdapter({ url: server.url(), schema });
    await adapter.open();
    await adapter.enqueue([{ queue: 'default', type: 'any', payload: '', id: 'holder', dedupeKey: 'key' }]);
    const base = { ...(await adapter.get('holder'))!, fingerprint: null, delayMs: null, finishedForMs: null };
    const saved = IDS.slice(3).map((name) => ({ name, state: 'done' as const, text: 'x'.repeat(4 * 2 ** 20) }));
    const parents = [
      { ...base, id: 'parent', dedupeKey: null, saved },
      { ...base, id: 'rival', saved: saved.slice(2) },
    ];
    expect(await adapter.importJobs(parents, 0)).toEqual(['imported', 'taken']);
    // An export first processes all hints.
    await adapter.exportAll();
    const byTransaction = `SELECT job_id, count(text)::int FROM ${schema}.saved GROUP BY 1, xmin::text ORDER BY min(name)`;
    expect(await server.do(byTransaction)).toEqual([2, 1].map((count) => ({ job_id: 'parent', count })));
  });
});

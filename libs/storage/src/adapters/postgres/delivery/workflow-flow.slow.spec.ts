// What ranks and kept slots need on PostgreSQL in addition to the conformance kit.
import pg from 'pg';
import type { JobRecord, NewJob } from '../../../contract/index.js';
import { CHAIN_SHAPES, JobChain } from '../../../shared-rules/job-chain.fixture.js';
import { CLEAN_UP_VALUE } from '../../../shared-rules/saved-values.js';
import { ManualClock } from '../../../testing/index.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const JOB: NewJob = { queue: 'q', type: 'noop', payload: '' };
const GROUP = { key: 'acme', limit: 1, keepSlot: true };
const KEEPING: NewJob = { ...JOB, group: GROUP };
const FOR_SIGNAL = { forSignal: { name: 'go', seen: 0 } };

describePostgres('workflows on PostgreSQL', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let transaction: pg.Client;
  let schema: string;
  let cases = 0;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off');
  });

  beforeEach(async () => {
    schema = `flow_${++cases}`;
    // The clock stands still, so only calls process hints.
    adapter = new PostgresStorageAdapter({ url: server.url(), schema, clock: new ManualClock() });
    transaction = new pg.Client(server.url());
    await Promise.all([adapter.open(), transaction.connect()]);
    await transaction.query('BEGIN');
  });

  afterEach(() => Promise.all([transaction.end(), adapter.close()]));
  afterAll(() => server.stop());

  const claim = (limit = 10) => adapter.claim({ queue: 'q', limit, owner: 'spec', leaseMs: 600_000 });
  const claimIds = async (): Promise<string[]> => (await claim()).map(({ id }) => id);

  async function start(job: NewJob, ...others: NewJob[]): Promise<JobRecord> {
    await adapter.enqueue([job, ...others]);
    return (await claim(1))[0]!;
  }

  describe('a rank', () => {
    it("is given to a child from the application's transaction", async () => {
      const lease = await start({ ...JOB, id: 'parent' }, { ...JOB, id: 'ordinary' });
      await adapter.enqueue([{ ...JOB, id: 'child', parent: 'parent' }], { lease, transaction });
      await transaction.query('COMMIT');
      expect(await claimIds()).toEqual(['child', 'ordinary']);
    });

    it('is given to a job that cleans up, and to its child', async () => {
      const first = await start({ ...JOB, id: 'cancelled' });
      await adapter.save(first, CLEAN_UP_VALUE, '');
      await adapter.release(first, FOR_SIGNAL);
      await adapter.cancel('cancelled');
      const [second] = await claim();
      await adapter.enqueue([{ ...JOB, id: 'ordinary' }]);
      await adapter.enqueue([{ ...JOB, id: 'child', parent: 'cancelled' }], { lease: second! });
      await adapter.release(second!, FOR_SIGNAL);
      await adapter.signal('cancelled', 'go', '');
      expect(await claimIds()).toEqual(['cancelled', 'child', 'ordinary']);
    });

    it('does not hide the oldest job of a long backlog', async () => {
      const lease = await start({ ...JOB, id: 'parent' }, { ...JOB, id: 'oldest' });
      await server.do(`UPDATE ${schema}.job SET run_at = 1 WHERE id = 'oldest'`);
      await adapter.enqueue(Array(1002).fill({ ...JOB, parent: 'parent' }), { lease });
      expect(await adapter.backlog({ sample: true })).toMatchObject([{ hasMore: true, oldestAt: 1 }]);
    });

    it('does not affect the order in which finished jobs are listed and pruned', async () => {
      const lease = await start({ ...JOB, id: 'parent' }, { ...JOB, id: 'first' });
      await adapter.enqueue(
        ['second', 'third'].map((id) => ({ ...JOB, id, parent: 'parent' })),
        { lease },
      );
      await adapter.cancel('first');
      const [second] = await claim(1);
      await adapter.cancel('second');
      await adapter.release(second!);
      await adapter.cancel('third');
      const finished = async () => (await adapter.list({ state: 'cancelled', order: 'ended' })).jobs.map(({ id }) => id);
      expect(await finished()).toEqual(['third', 'second', 'first']);
      await adapter.prune({ keepFinished: 2, keepFinishedMs: 0, keepDeadMs: 0 });
      expect(await finished()).toEqual(['third', 'second']);
    });
  });

  describe('a kept slot', () => {
    it("is lent to a child from the application's transaction, which does not lock the parent", async () => {
      const lease = await start({ ...KEEPING, id: 'parent' }, { ...KEEPING, id: 'next' });
      await adapter.enqueue([{ ...KEEPING, id: 'child', parent: 'parent' }], { lease, transaction });
      await server.do(`SELECT FROM ${schema}.job WHERE id = 'parent' FOR NO KEY UPDATE NOWAIT`);
      await transaction.query('COMMIT');
      await adapter.release(lease, { forChildren: true });
      expect(await claimIds()).toEqual(['child']);
    });

    it('is not lent to a child that was rolled back', async () => {
      const lease = await start({ ...KEEPING, id: 'parent' });
      await adapter.enqueue([{ ...KEEPING, parent: 'parent' }], { lease, transaction });
      await transaction.query('ROLLBACK');
      await adapter.release(lease, FOR_SIGNAL);
      expect(await adapter.get('parent')).not.toHaveProperty('lendsSlot');
    });

    it('is lent by an ancestor that was locked when its descendant was enqueued', async () => {
      const root = await start({ ...KEEPING, id: 'root' });
      await adapter.enqueue([{ ...JOB, id: 'middle', parent: 'root' }], { lease: root });
      await adapter.release(root, { forChildren: true });
      const [middle] = await claim();
      await transaction.query(`SELECT FROM ${schema}.job WHERE id = 'root' FOR UPDATE`);
      await adapter.enqueue([{ ...KEEPING, id: 'leaf', parent: 'middle' }], { lease: middle! });
      expect(await claimIds()).toEqual([]);
      await transaction.query('COMMIT');
      await adapter.release(middle!, { forChildren: true });
      expect(await claimIds()).toEqual(['leaf']);
    });

    it.each(CHAIN_SHAPES)('is found with as many lookups at any depth, for children %s', async (_, shape) => {
      const lookups = async (): Promise<number> => {
        const statistics = `SELECT sum(idx_scan + seq_scan)::int AS scans FROM pg_stat_xact_user_tables WHERE schemaname = '${schema}'`;
        return (await transaction.query<{ scans: number }>(statistics)).rows[0]!.scans;
      };
      const lookupsAt = async (depth: number): Promise<number> => {
        const chain = await JobChain.start(adapter, shape, depth);
        await chain.grow(10);
        const before = await lookups();
        await chain.addChildren(transaction);
        return (await lookups()) - before;
      };
      const shallow = await lookupsAt(40);
      expect(shallow).toBeGreaterThan(0);
      expect(await lookupsAt(400)).toBe(shallow);
    });

    it('is not given to a new workflow while its lender has yet to be woken', async () => {
      const lease = await start({ ...KEEPING, id: 'parent' }, { ...KEEPING, id: 'next' });
      await adapter.enqueue([{ ...KEEPING, id: 'child', parent: 'parent' }], { lease });
      await adapter.release(lease, { forChildren: true });
      const [child] = await claim();
      // The lock delays the hint of the parent, as does a commit between the two halves of a reconciliation.
      await transaction.query(`SELECT FROM ${schema}.job WHERE id = 'parent' FOR UPDATE`);
      await adapter.ack(child!);
      expect(await claimIds()).toEqual([]);
      await transaction.query('COMMIT');
      await server.do(`SELECT ${schema}.reconcile()`);
      expect(await claimIds()).toEqual(['parent']);
    });
  });

  describe('the version of the data', () => {
    const format = () => server.do(`SELECT version FROM ${schema}.format`);

    it('stays the same with ranks, and if an override that does not exist is deleted', async () => {
      const lease = await start({ ...JOB, id: 'parent', group: { key: 'acme', limit: 2 } });
      await adapter.enqueue([{ ...JOB, parent: 'parent', group: { key: 'acme', limit: 2, keepSlot: false } }], { lease });
      await adapter.overrideGroup('q', 'acme', null);
      expect(await format()).toEqual([{ version: 1 }]);
    });

    it.each<[string, () => Promise<unknown>]>([
      ['an override', () => adapter.overrideGroup('q', 'acme', { rate: null })],
      ['a delayed job with keepSlot', () => adapter.enqueue([{ ...KEEPING, delayMs: 600_000 }])],
      ['a transaction', () => adapter.enqueue([KEEPING], { transaction }).then(() => transaction.query('COMMIT'))],
      ['SQL', () => server.do(`SELECT ${schema}.enqueue('noop', group_key => 'acme', keep_slot => true)`)],
      [
        'an import',
        async () => {
          const [outcome] = await adapter.enqueue([JOB]);
          const job = { ...(await adapter.get(outcome!.id))!, fingerprint: null, delayMs: null, finishedForMs: null };
          await adapter.importJobs([{ ...job, id: 'moved', group: GROUP }], 0);
        },
      ],
    ])('is raised by %s', async (_, use) => {
      await use();
      expect(await format()).toEqual([{ version: 5 }]);
    });

    it('does not make an enqueue wait for an open transaction that has raised it', async () => {
      await adapter.enqueue([KEEPING], { transaction });
      expect(await adapter.enqueue([KEEPING])).toMatchObject([{ state: 'ready' }]);
      await transaction.query('COMMIT');
      expect(await format()).toEqual([{ version: 5 }]);
    });
  });
});

import pg from 'pg';
import { applySettings } from './connection/session.sql.js';
import { inSchema, type Statement } from './connection/statement.sql.js';
import * as claim from './delivery/claim.sql.js';
import * as reconciler from './delivery/reconciler.js';
import * as saved from './delivery/saved-calls.js';
import * as probe from './delivery/server-watch.js';
import * as settle from './delivery/settle.sql.js';
import * as signals from './delivery/signal-calls.js';
import * as enqueueComposed from './enqueue/enqueue-composed.sql.js';
import * as enqueue from './enqueue/enqueue.sql.js';
import * as importing from './enqueue/import-calls.js';
import * as jobChanges from './management/job-changes.sql.js';
import * as counter from './management/job-counter.js';
import * as operator from './management/operator-calls.js';
import * as pruner from './management/pruner.js';
import * as bookmarks from './old-snapshots/bookmarks.sql.js';
import { describePostgres, PostgresServer } from './postgres-server.fixture.js';
import { PostgresStorageAdapter } from './postgres.adapter.js';

interface PlanNode {
  readonly 'Node Type': string;
  readonly 'Relation Name'?: string;
  readonly 'Index Name'?: string;
  readonly 'Index Cond'?: string;
  readonly Plans?: readonly PlanNode[];
}

const PRUNING: readonly unknown[] = Object.values(pruner);
const PREPARED = [
  claim,
  reconciler,
  saved,
  probe,
  settle,
  signals,
  enqueue,
  enqueueComposed,
  importing,
  jobChanges,
  counter,
  operator,
  pruner,
  bookmarks,
]
  .flatMap((module) => Object.values(module) as (Partial<Statement> | jobChanges.JobChange)[])
  .flatMap((value): Partial<Statement>[] =>
    typeof value === 'object' && 'whole' in value ? [value.whole, value.quiet].flatMap(({ batch, single }) => [batch, single]) : [value],
  )
  .flatMap((value) => (typeof value === 'object' && 'sized' in value ? [value, value.sized as Statement] : [value]))
  .filter(
    (statement): statement is Required<Statement> =>
      statement.name !== undefined && statement.text !== undefined && (statement.lane !== 'scan' || PRUNING.includes(statement)),
  )
  .filter(({ name, text }, i, all) => all.findIndex((other) => other.name === name && other.text === text) === i);

/** The columns by which each index must be searched. */
const LOOKUPS: Readonly<Record<string, RegExp>> = {
  job_pkey: /\(id = /,
  job_dead_id: /\(id = /,
  job_key: /\(dedupe_key = /,
  job_child: /\(parent = /,
  job_unique: /\(type = .*\(unique_key = /,
  job_leased: /\(epoch >= /,
  saved_pkey: /\(job_id = /,
};

/** Lists the parts of a plan whose cost grows with the size of the job table or the table of saved values. */
function unboundedScans(node: PlanNode, parent?: PlanNode): string[] {
  const { 'Node Type': type, 'Relation Name': table, 'Index Name': index = '', 'Index Cond': condition = '', Plans = [] } = node;
  const isLookup = type === 'Tid Scan' || LOOKUPS[index]?.test(condition) === true;
  const isHead =
    ['job_ready', 'job_delayed', 'job_finished', 'job_dead'].includes(index) && ['Limit', 'LockRows'].includes(parent?.['Node Type'] ?? '');
  const isUnbounded = (table === 'job' || table === 'saved') && type.endsWith('Scan') && !isLookup && !isHead;
  return [...(isUnbounded ? [`${type} ${index}`] : []), ...Plans.flatMap((child) => unboundedScans(child, node))];
}

describePostgres('prepared statements, which keep their plans while the table grows,', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off', 'autovacuum=off');
  });

  afterAll(async () => {
    await server.stop();
  });

  it.each([0, 1, 20, 2000])('only use index lookups if they were planned with %d jobs', async (jobs) => {
    const schema = `jobs_${jobs}`;
    const adapter = new PostgresStorageAdapter({ url: server.url(), schema });
    await adapter.open();
    if (jobs > 0) await adapter.enqueue(Array.from({ length: jobs }, () => ({ queue: 'default', type: 'noop', payload: '' })));
    await Promise.all(
      (await adapter.claim({ queue: 'default', limit: 20, owner: 'spec', leaseMs: 60_000 })).map((job) => adapter.ack(job)),
    );
    await adapter.close();
    await server.do(`VACUUM ANALYZE ${schema}.job, ${schema}.saved, ${schema}.hint`);
    const client = new pg.Client(server.url());
    await client.connect();
    const scans: string[] = [];
    try {
      await client.query(applySettings('session'));
      for (const { name, text } of PREPARED) {
        await client.query(`PREPARE ${name} AS ${inSchema(text, schema)}`);
        const nulls = [...new Set(text.match(/\$\d+/g))].map(() => 'NULL').join();
        const { rows } = await client.query<{ 'QUERY PLAN': [{ Plan: PlanNode }] }>(
          `EXPLAIN (FORMAT JSON) EXECUTE ${name}${nulls && `(${nulls})`}`,
        );
        scans.push(...unboundedScans(rows[0]!['QUERY PLAN'][0].Plan).map((scan) => `${name}: ${scan}`));
      }
    } finally {
      await client.end();
    }
    // These count the jobs that pruning keeps, and find the newly finished jobs of each rule.
    const counting = ['orchd_prune: Index Only Scan', 'orchd_prune_rule: Index Scan', 'orchd_rule_spans: Index Scan'];
    expect(scans).toEqual(counting.flatMap((scan) => [`${scan} job_finished`, `${scan} job_dead`]));
  });

  it('count the ready jobs of all queues without reading their rows', async () => {
    const adapter = new PostgresStorageAdapter({ url: server.url(), schema: 'busy' });
    await adapter.open();
    await adapter.enqueue(Array.from({ length: 2000 }, (_, i) => ({ queue: `queue-${i % 20}`, type: 'noop', payload: '' })));
    await adapter.close();
    await server.do('VACUUM ANALYZE busy.job');
    const client = new pg.Client(server.url());
    await client.connect();
    try {
      await client.query(applySettings('session'));
      const { rows } = await client.query<{ 'QUERY PLAN': [{ Plan: { 'Shared Hit Blocks': number; 'Shared Read Blocks': number } }] }>(
        `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${inSchema(counter.COUNT_BUSY.text, 'busy')}`,
      );
      const { Plan: plan } = rows[0]!['QUERY PLAN'][0];
      expect(plan['Shared Hit Blocks'] + plan['Shared Read Blocks']).toBeLessThan(100);
    } finally {
      await client.end();
    }
  });

  it.each([0, 20].flatMap((jobs) => [[jobs, false] as const, [jobs, true] as const]))(
    'read few rows in triggers and in reconcile() if those were planned with %d jobs (keepSlot: %s)',
    async (jobs, keepSlot) => {
      const schema = `functions_${jobs}_${keepSlot}`;
      const adapter = new PostgresStorageAdapter({ url: server.url(), schema });
      const client = new pg.Client(server.url());
      await Promise.all([adapter.open(), client.connect()]);
      const job = { queue: 'default', type: 'noop', payload: '', group: { key: 'acme', limit: 1, keepSlot } };
      const addFamily = (id: string, children: number, options = {}) =>
        adapter.enqueue([{ ...job, id, forChildren: true }, ...Array.from({ length: children }, () => ({ ...job, parent: id }))], options);
      const rowsRead = async (): Promise<number> => {
        const sum = `SELECT sum(seq_tup_read + idx_tup_fetch)::int AS rows FROM pg_stat_xact_user_tables WHERE schemaname = '${schema}'`;
        return (await client.query<{ rows: number }>(sum)).rows[0]!.rows;
      };
      /** Reaches every statement of the functions, and rolls back. */
      const exercise = async (): Promise<number> => {
        const unique = { ...job, unique: { key: 'key', replace: { maxDelayMs: 0 } } };
        await client.query('BEGIN');
        const before = await rowsRead();
        await adapter.enqueue([unique, unique, { ...job, id: 'lone', forChildren: true, group: { key: 'free', limit: 1 } }], {
          transaction: client,
        });
        await addFamily('probe', 1, { transaction: client });
        const changes = `SELECT orchd.reconcile(); DELETE FROM orchd.job WHERE id = 'probe'; SELECT orchd.reconcile()`;
        await client.query(inSchema(changes, schema));
        return (await rowsRead().finally(() => client.query('ROLLBACK'))) - before;
      };
      try {
        if (jobs > 0) await addFamily('first', jobs);
        await server.do(`VACUUM ANALYZE ${schema}.job, ${schema}.saved, ${schema}.hint`);
        await client.query(applySettings('session'));
        await exercise();
        await addFamily('large', 2000);
        await adapter.enqueue(
          Array.from({ length: 500 }, (_, i) => ({ ...job, group: { key: `${i}`, limit: 1 }, unique: { key: `${i}` } })),
        );
        // Half of the waiting jobs have run before, which makes them workflows in progress.
        await server.do(`UPDATE ${schema}.job SET started_at = 1, starts = 1, releases = 1 WHERE waits_for = 'group' AND turn % 2 = 0`);
        await server.do(`INSERT INTO ${schema}.saved SELECT 'large', 0, 'steps', generate_series(1, 500)`);
        expect(await exercise()).toBeLessThan(100);
      } finally {
        await Promise.all([adapter.close(), client.end()]);
      }
    },
  );
});

import pg from 'pg';
import type { ClaimRequest, Lease, NewJob } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { eventually } from '../connection/server-proxy.fixture.js';

const JOB = { queue: 'q', type: 'm', payload: '' };
const CLAIM = { queue: 'q', limit: 1000, owner: 'spec', leaseMs: 600_000 };
const KEEP = { keepFinishedMs: 0, keepFinished: 1, keepDeadMs: 0 };

describePostgres('while another user holds an old snapshot', () => {
  let server: PostgresServer;
  let clock: ManualClock;
  let adapter: PostgresStorageAdapter;
  let other: PostgresStorageAdapter;
  let dump: pg.Client;
  let application: pg.Client;
  let schema: string;
  let cases = 0;

  beforeAll(async () => {
    server = await PostgresServer.start(
      'fsync=off',
      'autovacuum=off',
      'shared_preload_libraries=pg_stat_statements',
      'max_prepared_transactions=1',
    );
    await server.do('CREATE EXTENSION pg_stat_statements; CREATE ROLE orchd LOGIN; GRANT CREATE ON DATABASE postgres TO orchd');
  });

  beforeEach(async () => {
    clock = new ManualClock();
    schema = `bookmarks_${++cases}`;
    adapter = new PostgresStorageAdapter({ url: server.url('orchd'), schema, clock });
    other = new PostgresStorageAdapter({ url: server.url('orchd'), schema, clock: new ManualClock() });
    await adapter.open();
    [dump, application] = [new pg.Client(server.url()), new pg.Client(server.url())];
    await Promise.all([other.open(), dump.connect(), application.connect()]);
    await dump.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    await untilAge((ageMs) => ageMs >= 2000);
  });

  afterEach(() => Promise.all([adapter.close(), other.close(), dump.end(), application.end()]));
  afterAll(() => server.stop());

  const untilAge = (isReached: (ageMs: number) => boolean): Promise<unknown> =>
    eventually(async () => {
      clock.advance(1000);
      return isReached((await adapter.checkHealth()).figures.oldestSnapshotAgeMs!);
    });

  /** Lets the bookmarks move, and then claims. */
  async function claim(request = {}) {
    clock.advance(100);
    return adapter.claim({ ...CLAIM, ...request });
  }

  const claimIds = async (request = {}): Promise<string[]> => (await claim(request)).map(({ id }) => id);

  /** Waits for this much time on the server's clock. */
  const pass = (ms: number): Promise<unknown> => server.do(`SELECT pg_sleep(${ms / 1000})`);

  /** Takes jobs through the states delayed, ready, active and done. */
  async function churn(jobs: number, optionsOf: () => Partial<NewJob> = () => ({}), lease?: Lease): Promise<void> {
    await adapter.enqueue(
      Array.from({ length: jobs }, () => ({ ...JOB, delayMs: 1, ...optionsOf() })),
      { lease },
    );
    for (let done = 0; done < jobs;) {
      const claimed = await claim({ types: ['m'] });
      await Promise.all(claimed.map((job) => adapter.ack(job)));
      done += claimed.length;
    }
  }

  it('reports its age until it is released', async () => {
    clock.advance(600_000);
    await untilAge((ageMs) => ageMs >= 600_000);
    await dump.query('COMMIT');
    await untilAge((ageMs) => ageMs < 1000);
  });

  it.each([
    ['jobs', false, false],
    ['jobs that waited for their groups', true, false],
    ['ranked children', false, true],
  ])('reads no more pages after thousands of %s, although some jobs stay ready or active', async (_, hasGroups, areRanked) => {
    let groups = 0;
    await adapter.enqueue([JOB, { ...JOB, type: 'z', priority: 0 }]);
    const [active] = await claim({ limit: 1 });
    const churnJobs = (jobs: number): Promise<void> =>
      areRanked
        ? churn(jobs, () => ({ parent: active!.id, delayMs: 0 }), active)
        : churn(jobs, () => (hasGroups ? { group: { key: `${++groups}`, limit: 1 } } : {}));
    const pagesAfter = async (jobs: number): Promise<Record<string, number>> => {
      await churnJobs(jobs);
      while ((await adapter.prune(KEEP)) > 0);
      await pass(150);
      await churnJobs(2);
      await churnJobs(2);
      await server.do('SELECT pg_stat_statements_reset()');
      await churnJobs(2);
      await claim({ types: ['m'], maxActive: 10 });
      await adapter.reap(10);
      await adapter.prune(KEEP);
      const rows = (await server.do(`
        SELECT substring(query FROM 'END AS heads|round AS|AS epochs|AS next_expiry_at|promoted AS|AS expired|AS newest_dead|count\\(\\*\\) AS jobs FROM unnest') AS part,
          (sum(shared_blks_hit + shared_blks_read) / sum(calls))::int AS pages
        FROM pg_stat_statements WHERE userid = 'orchd'::regrole GROUP BY 1`)) as { part: string | null; pages: number }[];
      return Object.fromEntries(rows.flatMap(({ part, pages }) => (part === null ? [] : [[part, pages] as const])));
    };
    const early = await pagesAfter(1000);
    const late = await pagesAfter(5000);
    expect(Object.keys(late)).toHaveLength(hasGroups ? 8 : 7);
    // A scan from the start would read at least 150 more pages.
    expect(Object.entries(late).filter(([part, pages]) => pages > early[part]! + 75)).toEqual([]);
  });

  it('delivers by priority and turn, across known and new types', async () => {
    await churn(3);
    await claim();
    const jobs = ['m5', 'a5', 'z9', 'm0', 'm9', 'z5', 'n0'].map((id) => ({ ...JOB, id, type: id[0]!, priority: Number(id[1]) }));
    await other.enqueue(jobs);
    expect([await claimIds({ limit: 3 }), await claimIds({ types: ['n'] }), await claimIds()]).toEqual([
      ['z9', 'm9', 'm5'],
      ['n0'],
      ['a5', 'z5', 'm0'],
    ]);
  });

  describe('with ranked jobs', () => {
    const IN_ORDER = ['urgent', 'signalled', 'joined', 'grandchild', 'child', 'ordinary', 'low-child'];

    /** Another process makes one job of each rank ready, in reverse order. Only ranked jobs have the types `a` and `z`. */
    async function addRankedJobs(): Promise<void> {
      const start = async (job: Partial<NewJob>, options = {}) => {
        await other.enqueue([{ ...JOB, ...job }], options);
        return (await other.claim(CLAIM))[0]!;
      };
      const root = await start({ id: 'root' });
      const middle = await start({ id: 'middle', parent: 'root' }, { lease: root });
      await other.release(await start({ id: 'signalled', type: 'z' }), { forSignal: { name: 'go', seen: 0 } });
      await other.enqueue([
        { ...JOB, id: 'joined', forChildren: true },
        { ...JOB, id: 'part', parent: 'joined', queue: 'parts' },
      ]);
      await churn(3);
      await claim();
      await other.enqueue([{ ...JOB, id: 'ordinary' }]);
      await other.enqueue([{ ...JOB, id: 'low-child', parent: 'root', priority: 0 }], { lease: root });
      await other.enqueue([{ ...JOB, id: 'child', parent: 'root', type: 'a' }], { lease: root });
      await other.enqueue([{ ...JOB, id: 'grandchild', parent: 'middle' }], { lease: middle });
      await other.signal('signalled', 'go', '');
      await other.cancel('part');
      await other.enqueue([{ ...JOB, id: 'urgent', priority: 9 }]);
    }

    it.each<Partial<ClaimRequest>>([
      {},
      { types: ['m'] },
      { types: ['a'] },
      { types: ['a', 'm', 'z'] },
      { maxActive: 100 },
      { rate: { jobs: 100, perMs: 1000 } },
      { holder: ['remote', 600_000], limit: 20 },
    ])('delivers them by rank to claims with %j', async (request) => {
      await addRankedJobs();
      const typeOf = (id: string): string => ({ child: 'a', signalled: 'z' })[id] ?? 'm';
      const expected = IN_ORDER.filter((id) => request.types?.includes(typeOf(id)) ?? true);
      // The jobs that the first claims leave must not fall behind the bookmarks.
      const claimed = [await claimIds({ ...request, limit: 1 }), await claimIds({ ...request, limit: 2 }), await claimIds(request)];
      expect(claimed).toEqual([expected.slice(0, 1), expected.slice(1, 3), expected.slice(3)]);
    });

    it('delivers the others if the first job stays locked', async () => {
      await addRankedJobs();
      expect(await claimIds({ limit: 1 })).toEqual(['urgent']);
      await application.query(`BEGIN; SELECT FROM ${schema}.job WHERE id = 'signalled' FOR UPDATE`);
      const ids: string[] = [];
      await eventually(async () => ids.push(...(await claimIds({ limit: 1 }))) > 0);
      expect(ids).toEqual(['joined']);
      await application.query('ROLLBACK');
      expect(await claimIds({ limit: 1 })).toEqual(['signalled']);
    });

    it('delivers a child from a long transaction', async () => {
      await other.enqueue([{ ...JOB, id: 'root' }]);
      const [lease] = await other.claim(CLAIM);
      await application.query('BEGIN');
      await other.enqueue([{ ...JOB, id: 'child', parent: 'root' }], { lease, transaction: application });
      await churn(3);
      await pass(1100);
      await churn(3);
      await other.enqueue([{ ...JOB, id: 'ordinary' }]);
      await application.query('COMMIT');
      expect(await claimIds()).toEqual(['child', 'ordinary']);
    });

    it.each(['lasts', 'has been released'])('finds one for a waiting claim without a notification if the snapshot %s', async (how) => {
      await other.enqueue([{ ...JOB, id: 'signalled' }]);
      await other.release((await other.claim(CLAIM))[0]!, { forSignal: { name: 'go', seen: 0 } });
      await churn(3);
      if (how !== 'lasts') await dump.query('COMMIT').then(() => untilAge((ageMs) => ageMs < 1000));
      let ids: string[] | undefined;
      void claimIds({ waitMs: 3_600_000 }).then((claimed) => (ids = claimed));
      await eventually(async () => (await server.do(`DELETE FROM ${schema}.idle WHERE queue = 'q' RETURNING 1`)).length > 0);
      await other.signal('signalled', 'go', '');
      await eventually(() => {
        clock.advance(100);
        return ids !== undefined;
      });
      expect(ids).toEqual(['signalled']);
    });
  });

  it('delivers the jobs that another process makes ready again, and reaps an old lease', async () => {
    await other.enqueue(['expired', 'released', 'retried'].map((id) => ({ ...JOB, id })));
    const [expired, released, retried] = await other.claim(CLAIM);
    await churn(3);
    await claim();
    await other.release(released!);
    await other.nack(retried!, { code: 'failed', message: 'failed' }, { retryInMs: 1 });
    await other.extend([{ lease: expired! }], 1);
    await pass(5);
    expect(await claimIds()).toEqual(['released', 'retried']);
    expect(await adapter.reap(10)).toBe(1);
    expect(await claimIds()).toEqual(['expired']);
  });

  it.each([
    ['short', 0, false],
    ['long', 1100, false],
    ['long prepared', 1100, true],
  ])('keeps the place of the jobs of a %s transaction that commits late', async (_, openMs, isPrepared) => {
    await churn(1);
    await application.query('BEGIN');
    const late = [{ id: 'ready' }, { id: 'delayed', delayMs: 1 }, { id: 'grouped', group: { key: 'g', limit: 1 } }];
    await other.enqueue(
      late.map((job) => ({ ...JOB, ...job })),
      { transaction: application },
    );
    await churn(3);
    await pass(openMs);
    await churn(3);
    if (isPrepared) await application.query(`PREPARE TRANSACTION 'late'`);
    await churn(3);
    await adapter.enqueue([{ ...JOB, id: 'newer' }]);
    await application.query(isPrepared ? `COMMIT PREPARED 'late'` : 'COMMIT');
    expect(await claimIds()).toEqual(['ready', 'newer', 'grouped', 'delayed']);
  });

  it.each(['a transaction', 'SQL', 'no transaction'])('lets an edit from %s replace that of a long transaction', async (source) => {
    const edit = (payload: string): NewJob => ({ ...JOB, type: 'index', payload, unique: { key: 'doc', replace: { maxDelayMs: 0 } } });
    const editInSql = (payload: string): string =>
      `SELECT ${schema}.enqueue('index', '${payload}', queue => 'q', unique_key => 'doc', replace_within => '0s')`;
    await churn(1);
    await application.query('BEGIN');
    await (source === 'SQL' ? application.query(editInSql('1')) : adapter.enqueue([edit('1')], { transaction: application }));
    await churn(3);
    await pass(1100);
    await churn(3);
    await application.query('COMMIT; BEGIN');
    if (source === 'SQL') await application.query(editInSql('2'));
    else await adapter.enqueue([edit('2')], source === 'a transaction' ? { transaction: application } : {});
    await application.query('COMMIT');
    // The clock has not moved, so this claim uses the bookmarks from before the commits.
    await adapter.claim({ ...CLAIM, types: ['m'] });
    expect(await claim()).toMatchObject([{ payload: '2' }]);
  });

  it('finds a job for a waiting claim without a notification', async () => {
    await churn(3);
    let ids: string[] | undefined;
    const waiting = claimIds({ waitMs: 3_600_000 }).then((claimed) => (ids = claimed));
    await eventually(async () => (await server.do(`SELECT FROM ${schema}.idle WHERE queue = 'q'`)).length > 0);
    await server.do(
      `UPDATE ${schema}.job SET id = 'new', state = 'ready', turn = nextval('${schema}.tick') WHERE id = (SELECT min(id) FROM ${schema}.job)`,
    );
    await eventually(() => {
      clock.advance(100);
      return ids !== undefined;
    });
    expect(await waiting).toEqual(['new']);
  });

  it('finds a manually edited job with the next full scan', async () => {
    await churn(2);
    await claim();
    await server.do(`UPDATE ${schema}.job SET state = 'ready', turn = 1`);
    expect(await claim()).toEqual([]);
    clock.advance(60_000);
    expect(await claim()).toHaveLength(2);
  });
});

import { setImmediate } from 'node:timers/promises';
import pg from 'pg';
import type { ClaimRequest, JobRecord, NewJob } from '../../../contract/index.js';
import { ManualClock } from '../../../testing/index.js';
import { eventually } from '../connection/server-proxy.fixture.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';

const REQUEST = { queue: 'flat', limit: 1, owner: 'spec', leaseMs: 600_000 };
const TYPE_LISTS = [[['a']], [['a', 'b', 'unused', 'a']]];

/** Records which kind of statement has started or finished each job. Only the general claims are recursive. */
const recordChanges = (schema: string): string => `
CREATE TABLE ${schema}.change (id text, state text, statement text, xid text);
CREATE FUNCTION ${schema}.record_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO ${schema}.change VALUES (NEW.id, NEW.state, CASE
    WHEN current_query() LIKE '%WITH RECURSIVE%' THEN 'general' WHEN current_query() LIKE '%started_at = %' THEN 'flat' ELSE 'other'
  END, pg_current_xact_id());
  RETURN NULL;
END $$;
CREATE TRIGGER record_change AFTER UPDATE OF state ON ${schema}.job FOR EACH ROW EXECUTE FUNCTION ${schema}.record_change()`;

/** Timestamps, epochs and turns differ between two runs, so only their presence is compared. */
const comparable = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value, (_, field: unknown) => (typeof field === 'number' && field > 1e12 ? 'set' : field)));

const idsOf = (jobs: readonly JobRecord[]): string[] => jobs.map(({ id }) => id);

describePostgres('flat claims', () => {
  let server: PostgresServer;
  let adapter: PostgresStorageAdapter;
  let clock: ManualClock;
  let schema: string;
  let schemas = 0;
  const toClose: (() => Promise<unknown>)[] = [];

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off', 'autovacuum=off');
  });

  afterEach(async () => {
    for (const close of toClose.splice(0).reverse()) await close();
  });

  afterAll(() => server.stop());

  /** Opens a new schema. The clock stands still, so the adapter detects no old snapshot by itself. */
  async function open(): Promise<void> {
    schema = `flat_${++schemas}`;
    clock = new ManualClock();
    const opened = (adapter = new PostgresStorageAdapter({ url: server.url(), schema, clock, warn: () => undefined }));
    toClose.push(() => opened.close());
    await opened.open();
    await server.do(recordChanges(schema));
  }

  async function begin(statement: string): Promise<pg.Client> {
    const client = new pg.Client(server.url());
    toClose.push(() => client.end());
    await client.connect();
    await client.query(`BEGIN ISOLATION LEVEL REPEATABLE READ; ${statement}`);
    return client;
  }

  const job = (id: string, options: Partial<NewJob> = {}): NewJob => ({ id, queue: 'flat', type: 'a', payload: `"${id}"`, ...options });
  const claim = (request: Partial<ClaimRequest>) => adapter.claim({ ...REQUEST, ...request });

  /** Makes the calls in the same order as a worker. */
  async function ackAndClaim(jobs: readonly JobRecord[], request: Partial<ClaimRequest>): Promise<JobRecord[]> {
    const claimed = setImmediate().then(() => claim(request));
    await Promise.all([claimed, ...jobs.map((held) => adapter.ack(held, `"result of ${held.id}"`))]);
    return claimed;
  }

  /** Makes two full claims, so that the next one is flat, and returns the job of the second. */
  async function warmUp(types: string[], ...others: NewJob[]): Promise<JobRecord[]> {
    await adapter.enqueue([job('first', { priority: 9 }), job('held', { priority: 9 }), ...others]);
    await claim({ types });
    return claim({ types });
  }

  async function statementsOf(state: string): Promise<Record<string, string>> {
    const rows = await server.do(`SELECT id, statement FROM ${schema}.change WHERE state = '${state}'`);
    return Object.fromEntries(rows.map(({ id, statement }: { id: string; statement: string }) => [id, statement]));
  }

  /** Works through a mixed backlog in which one job is locked. An empty claim before each step keeps the general statement in use. */
  async function drain(types: string[], kind: 'flat' | 'general') {
    await open();
    const options = (i: number) => ({ type: 'abacb'[i % 5]!, priority: (i * i) % 7, meta: { trace: `${i}` } });
    await adapter.enqueue(Array.from({ length: 80 }, (_, i) => job(`job-${(i * 37) % 80}`, options(i))));
    await adapter.enqueue([job('later', { delayMs: 50_000_000 }), job('elsewhere', { queue: 'other', priority: 9 })]);
    const replies: JobRecord[][] = [];
    const locker = await begin(`SELECT FROM ${schema}.job WHERE id = 'job-0' FOR UPDATE`);
    do {
      if (kind === 'general') await claim({ types: ['unused'] });
      const request = { types, limit: [1, 4, 2, 7][replies.length % 4]! };
      replies.push(await ackAndClaim(replies.length % 3 === 0 ? [] : replies.at(-1)!, request));
    } while (replies.at(-1)!.length > 0);
    await locker.query('ROLLBACK');
    const rows = await server.do(`SELECT to_jsonb(job) FROM ${schema}.job ORDER BY id`);
    const countFlat = async (state: string) => Object.values(await statementsOf(state)).filter((name) => name === 'flat').length;
    return { outcome: comparable({ replies, rows }), flatClaims: await countFlat('active'), flatAcks: await countFlat('done') };
  }

  describe.each(TYPE_LISTS)('for the types %j', (types) => {
    it('return and store the same as general claims', async () => {
      const general = await drain(types, 'general');
      const flat = await drain(types, 'flat');
      expect(flat.outcome).toEqual(general.outcome);
      expect(general).toMatchObject({ flatClaims: 0, flatAcks: 0 });
      expect(flat.flatClaims).toBeGreaterThan(20);
      expect(flat.flatAcks).toBeGreaterThan(10);
    });

    it('sort ranked jobs, whose turns are not safe integers', async () => {
      await open();
      const [parent] = await warmUp(types, job('ordinary'));
      const children = Array.from({ length: 20 }, (_, i) => job(`child-${(i * 7) % 20}`, { parent: 'held', type: types[i % 2] ?? 'a' }));
      await adapter.enqueue(children, { lease: parent! });
      expect(idsOf(await claim({ types, limit: 21 }))).toEqual([...children.map(({ id }) => id), 'ordinary']);
      expect(await statementsOf('active')).toMatchObject({ ordinary: 'flat' });
    });

    it('start after two full claims, share their commit with an ack, and stop after a short claim', async () => {
      await open();
      await ackAndClaim(await warmUp(types, job('last')), { types, limit: 2 });
      await adapter.enqueue([job('new')]);
      await claim({ types });
      expect(await statementsOf('active')).toEqual({ first: 'general', held: 'general', last: 'flat', new: 'general' });
      const commits = `SELECT DISTINCT xid FROM ${schema}.change WHERE (id, state) IN (('held', 'done'), ('last', 'active'))`;
      expect(await server.do(commits)).toHaveLength(1);
    });

    it.each([
      ['is empty', () => adapter.cancel('next'), []],
      ['is paused', () => adapter.pause('flat'), []],
      ['has only a locked job', () => begin(`SELECT FROM ${schema}.job WHERE id = 'next' FOR UPDATE`), []],
      ['has a due job', () => server.do(`UPDATE ${schema}.job SET run_at = 1 WHERE id = 'urgent'`), ['urgent']],
    ])('leave the ack to the general claim if the queue %s', async (_, change, ids) => {
      await open();
      const held = await warmUp(types, job('next'), job('urgent', { priority: 9, delayMs: 50_000_000 }));
      await change();
      expect(idsOf(await ackAndClaim(held, { types }))).toEqual(ids);
      expect(await statementsOf('done')).toEqual({ held: 'general' });
    });

    it('do not overtake a job that a hint is about to make ready', async () => {
      await open();
      const group = { key: 'acme', limit: 1 };
      await adapter.enqueue([job('holder', { type: 'c', group })]);
      await adapter.enqueue([job('parked', { priority: 9, group })]);
      await warmUp(types, job('next'));
      await server.do(`UPDATE ${schema}.job SET state = 'cancelled', finished_at = created_at, turn = turn + 1 WHERE id = 'holder'`);
      expect(idsOf(await claim({ types }))).toEqual(['parked']);
    });

    it('report the lost lease of a shared ack', async () => {
      await open();
      const held = await warmUp(types, job('next'));
      await server.do(`UPDATE ${schema}.job SET epoch = epoch + 1 WHERE id = 'held'`);
      await expect(ackAndClaim(held, { types })).rejects.toMatchObject({ code: 'lease_lost' });
      expect(await statementsOf('active')).toMatchObject({ next: 'flat' });
      expect(await statementsOf('done')).toEqual({});
    });
  });

  it('give way to the claim from bookmarks while an old snapshot exists', async () => {
    await open();
    const types = ['a', 'b'];
    const dump = await begin('SELECT 1');
    const untilAge = (isReached: (ageMs: number) => boolean) =>
      eventually(async () => {
        clock.advance(1000);
        return isReached((await adapter.checkHealth()).figures.oldestSnapshotAgeMs!);
      });
    const held = await warmUp(types, job('during'), job('after'));
    await untilAge((ageMs) => ageMs >= 2000);
    await ackAndClaim(held, { types });
    await dump.query('ROLLBACK');
    await untilAge((ageMs) => ageMs < 1000);
    await claim({ types });
    expect(await statementsOf('active')).toMatchObject({ during: 'general', after: 'flat' });
  });
});

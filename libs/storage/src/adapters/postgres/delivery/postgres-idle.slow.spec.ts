import { ManualClock } from '../../../testing/index.js';
import type { PostgresStorageOptions } from '../postgres-options.js';
import { describePostgres, PostgresServer } from '../postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { eventually } from '../connection/server-proxy.fixture.js';

const JOB = { queue: 'q0', type: 'noop', payload: '' };
const CLAIM = { limit: 1, owner: 'spec', leaseMs: 60_000 };

describePostgres('the statements of an idle process', () => {
  let server: PostgresServer;
  let clock: ManualClock;
  let adapter: PostgresStorageAdapter;
  let cases = 0;

  beforeAll(async () => {
    server = await PostgresServer.start('fsync=off', 'shared_preload_libraries=pg_stat_statements');
    await server.do('CREATE EXTENSION pg_stat_statements');
  });

  afterEach(() => adapter.close());
  afterAll(() => server.stop());

  async function open(options?: PostgresStorageOptions): Promise<void> {
    clock = new ManualClock();
    adapter = new PostgresStorageAdapter({ url: server.url(), schema: `idle_${++cases}`, clock, ...options });
    await adapter.open();
    await reset();
  }

  const reset = () => server.do('SELECT pg_stat_statements_reset()');

  async function calls(pattern = '%'): Promise<number> {
    const matching = `query LIKE '${pattern}' AND query NOT LIKE '%pg_stat_statements%'`;
    const rows = await server.do(`SELECT coalesce(sum(calls), 0)::int AS calls FROM pg_stat_statements WHERE ${matching}`);
    return (rows[0] as { calls: number }).calls;
  }

  /** Advances the clock in steps until there have been this many more polls. */
  async function sweep(times: number, stepMs: number): Promise<void> {
    const target = (await calls('%AS to_poll%')) + times;
    await eventually(async () => {
      clock.advance(stepMs);
      return (await calls('%AS to_poll%')) >= target;
    });
  }

  it.each([
    [1, true],
    [100, true],
    [100, false],
  ])('are one poll for all of %d queues if notify is %s, which finds a job that nobody announced', async (queues, notify) => {
    await open({ notify });
    const stepMs = notify ? 250 : 50;
    const claims = Array.from({ length: queues }, (_, i) => adapter.claim({ ...CLAIM, queue: `q${i}`, waitMs: 3_600_000 }));
    await adapter.enqueue([{ ...JOB, id: 'other', queue: 'other' }]);
    // A held group and a wait for a signal must add nothing.
    const rated = { ...JOB, queue: 'held', group: { key: 'acme', limit: 2, rate: { jobs: 1, perMs: 3_600_000 } } };
    await adapter.enqueue([rated, rated]);
    await adapter.release((await adapter.claim({ ...CLAIM, queue: 'held' }))[0]!, { forSignal: { name: 'go', seen: 0 } });
    await sweep(3, stepMs);
    await reset();
    const fromMs = clock.monoMs();
    await sweep(5, stepMs);
    const seconds = (clock.monoMs() - fromMs) / 1000;
    expect(await calls()).toBeLessThanOrEqual(1 + seconds * (notify ? 1.1 : 11));
    await server.do(`UPDATE idle_${cases}.job SET queue = 'q0' WHERE id = 'other'`);
    await sweep(1, stepMs);
    let isDelivered = false;
    void claims[0]!.then((jobs) => (isDelivered = jobs.length === 1));
    await eventually(() => {
      clock.advance(stepMs);
      return isDelivered;
    });
  });

  it('stop after an enqueue, and a health check probes on demand', async () => {
    await open();
    await adapter.enqueue([JOB]);
    clock.advance(1000);
    await adapter.checkHealth();
    await reset();
    for (let seconds = 0; seconds < 30; seconds++) {
      clock.advance(1000);
      expect(await calls()).toBe(0);
    }
    await Promise.all([adapter.checkHealth(), adapter.checkHealth()]);
    await adapter.checkHealth();
    expect([await calls('%AS to_poll%'), await calls('LISTEN%')]).toEqual([1, 0]);
  });

  it('do not count the finished jobs again until another job has finished', async () => {
    await open();
    const finish = async () => adapter.cancel((await adapter.enqueue([JOB]))[0]!.id);
    const prune = () => adapter.prune({ keepFinished: 1, keepFinishedMs: 3_600_000, keepDeadMs: 0 });
    await finish();
    expect([await prune(), await prune(), await prune(), await calls('%AS expired%')]).toEqual([0, 0, 0, 1]);
    await finish();
    expect(await prune()).toBe(1);
  });

  it('count the finished jobs once for consecutive batches, and again after the last one', async () => {
    await open();
    const finish = async (jobs: number) => {
      const outcomes = await adapter.enqueue(Array.from({ length: jobs }, () => JOB));
      await Promise.all(outcomes.map(({ id }) => adapter.cancel(id)));
    };
    const prune = (keepFinished = 10) => adapter.prune({ keepFinished, keepFinishedMs: 0, keepDeadMs: 0 });
    await finish(1015);
    expect(await prune()).toBe(1000);
    await finish(2);
    expect([await prune(), await prune(), await prune()]).toEqual([5, 2, 0]);

    await finish(1005);
    expect([await prune(), await prune(20)]).toEqual([1000, 0]);
  });

  it('include no reap before the earliest lease can expire', async () => {
    await open();
    await adapter.reap(1);
    expect(adapter.nextLeaseExpiryMs()).toBe(Infinity);
    await adapter.enqueue([JOB]);
    await adapter.claim({ ...CLAIM, queue: 'q0' });
    await adapter.reap(1);
    expect(adapter.nextLeaseExpiryMs()).toBeGreaterThan(0);
    expect(adapter.nextLeaseExpiryMs()).toBeLessThanOrEqual(CLAIM.leaseMs);
  });
});

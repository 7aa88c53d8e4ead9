import type { ListQuery, NewJob, StorageAdapter } from '../../contract/index.js';
import { CHAIN_SHAPES, JobChain } from '../../shared-rules/job-chain.fixture.js';
import { claimBehindDueJobs } from '../../long-poll/due-jobs.fixture.js';
import { ManualClock } from '../../testing/index.js';
import { add, eventually, LEASE_MS, newJob, take, useRedis } from './adapter.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

const CLAIM = { limit: 1, owner: 'test', leaseMs: LEASE_MS, waitMs: 600_000 };

describeRedis('the work that calls cause in Redis', () => {
  const redis = useRedis();
  let adapter: StorageAdapter;
  let clock: ManualClock;

  beforeEach(async () => {
    // Neither an index repair nor a timer may add commands.
    await redis.server.do('hset', redis.space.key('fmt'), 'audited', Date.now());
    clock = new ManualClock();
    ({ adapter } = await redis.space.opened({ clock }));
  });

  const fill = (length: number, fields: Partial<NewJob> = {}) => adapter.enqueue(Array.from({ length }, () => newJob(fields)));
  const reset = () => redis.server.do('config', 'resetstat');
  const stat = async (prefix: string) => Number(new RegExp(`${prefix}(\\d+)`).exec(String(await redis.server.do('info', 'all')))?.[1] ?? 0);
  const commands = () => stat('total_commands_processed:');

  it('is bounded for a sample of the backlog, which covers short queues and every priority, and skips active jobs', async () => {
    const { runAt } = (await adapter.get(await add(adapter, { type: 'starved', priority: 0 })))!;
    await Promise.all([fill(900), fill(500, { queue: 'long' }), fill(9, { queue: 'short' })]);
    await take(adapter, 300);
    await reset();
    expect(await adapter.backlog({ sample: true })).toMatchObject([
      { queue: 'default', type: 'fault', hasMore: true },
      { queue: 'default', type: 'starved', oldestAt: runAt },
      { queue: 'long', hasMore: true },
      { queue: 'short', ready: 9, hasMore: false },
    ]);
    expect(await commands()).toBeLessThan(200);
    expect((await adapter.backlog()).map(({ ready }) => ready)).toEqual([600, 1, 500, 9]);
  });

  it.each(CHAIN_SHAPES)('does not grow with the depth of a chain, for children %s', async (_, shape) => {
    const readsAt = async (depth: number): Promise<number> => {
      const chain = await JobChain.start(adapter, shape, depth);
      await reset();
      await chain.grow(20);
      return (await stat('cmdstat_hgetall:calls=')) + (await stat('cmdstat_get:calls='));
    };
    const shallow = await readsAt(40);
    expect(await readsAt(400)).toBeLessThan(1.1 * shallow);
  });

  it('does not include the jobs of other queues when a short queue is listed', async () => {
    for (const delayMs of [0, 0, LEASE_MS, LEASE_MS]) await fill(501, { queue: 'long', delayMs });
    const ids = (await fill(3)).map(({ id }) => id);
    await take(adapter);
    await adapter.cancel(ids[2]!);
    const list = async (query: ListQuery) => (await adapter.list({ queue: 'default', ...query })).jobs.map(({ id }) => id);
    await reset();
    expect(await list({})).toEqual(ids);
    expect(await list({ state: 'ready' })).toEqual([ids[1]]);
    expect(await list({ state: 'delayed' })).toEqual([]);
    expect(await commands()).toBeLessThan(100);

    await redis.server.do('del', redis.space.key('counts'));
    expect(await list({})).toEqual(ids);
  });

  it.each([
    [['delayed'], ['cancelled', 'ready']],
    [['delayed', 'cancelled'], ['ready']],
  ] as const)('does not include a read of each job when %j are listed behind %j', async (states, others) => {
    const fillWith = async (state: string): Promise<string[]> => {
      const fields = { delayMs: state === 'delayed' ? LEASE_MS : 0 };
      const ids = [...(await fill(600, fields)), ...(await fill(600, fields))].map(({ id }) => id);
      if (state === 'cancelled') await Promise.all(ids.map((id) => adapter.cancel(id)));
      return ids;
    };
    for (const state of others) await fillWith(state);
    const ids: string[] = [];
    for (const state of states) ids.push(...(await fillWith(state)));
    await reset();
    expect((await adapter.list({ states, limit: 5 })).jobs.map(({ id }) => id)).toEqual(ids.slice(0, 5));
    expect(await stat('cmdstat_hmget:calls=')).toBeLessThan(200);
  });

  it('does not include a lookup in the set of a state if only another filter rejects the jobs', async () => {
    for (let i = 0; i < 2; i++) await fill(600, { delayMs: LEASE_MS });
    await reset();
    expect((await adapter.list({ state: 'delayed', type: 'other' })).jobs).toEqual([]);
    expect(await stat('cmdstat_zmscore:calls=')).toBe(0);
  });

  it.each([undefined, 'ready', 'delayed'] as const)('stops at beforeId in a listing of the state %s', async (state) => {
    const delayMs = state === 'delayed' ? LEASE_MS : 0;
    await adapter.enqueue(['a:1', 'a:Z', 'a:a'].map((id) => newJob({ id, delayMs })));
    await adapter.enqueue(Array.from({ length: 1200 }, (_, i) => newJob({ id: `order-${i}`, delayMs: i < 150 ? LEASE_MS : 0 })));
    await reset();
    expect(await adapter.list({ state, beforeId: 'a:a' })).toMatchObject({ jobs: [{ id: 'a:1' }, { id: 'a:Z' }], nextCursor: null });
    expect(await commands()).toBeLessThan(50);
    await expect(adapter.list({ order: 'newest', beforeId: 'a' })).rejects.toMatchObject({ field: 'beforeId' });
  });

  it('does not include more ids than a page of an unfiltered list can return', async () => {
    await fill(1000);
    await reset();
    expect((await adapter.list({ limit: 20 })).jobs).toHaveLength(20);
    expect(await stat('cmdstat_lrange:calls=')).toBe(1);
  });

  it('includes one deletion from a stream for the acks of jobs with different types', async () => {
    await adapter.enqueue(['a', 'b', 'c'].map((type) => newJob({ type })));
    const jobs = await adapter.claim({ ...CLAIM, queue: 'default', limit: 3 });
    await reset();
    await Promise.all(jobs.map((job) => adapter.ack(job)));
    expect(await stat('cmdstat_xdel:calls=')).toBe(1);
    expect(await adapter.queueStates()).toMatchObject({ queues: [{ counts: { done: 3, active: 0 } }] });
  });

  it('does not include a poll of every queue when a job comes due', async () => {
    const claims = Array.from({ length: 50 }, (_, i) => adapter.claim({ ...CLAIM, queue: `q${i}` }));
    await eventually(async () => expect(await stat('blocked_clients:')).toBe(1));
    await take(adapter);
    await reset();
    const id = await add(adapter, { queue: 'q7', delayMs: 20 });
    let delivered: string | undefined;
    void claims[7]!.then(([job]) => (delivered = job?.id));
    await eventually(() => {
      clock.advance(20);
      expect(delivered).toBe(id);
    });
    // Every poll reads the priorities of its queue.
    expect(await stat('cmdstat_hget:calls=')).toBeLessThan(25);
  });

  it('includes promoting all due jobs before a worker receives one', async () => {
    expect(await claimBehindDueJobs(adapter)).toBe('urgent');
  });

  it('takes three round trips to open the storage', async () => {
    const { wire } = await redis.space.opened({ clock });
    expect(wire.roundTrips).toBe(3);
  });
});

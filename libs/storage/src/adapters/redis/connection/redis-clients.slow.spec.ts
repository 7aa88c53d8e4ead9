import { systemClock } from '../../../contract/index.js';
import { add, all, eventually, take, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

const LEASE_MS = 1500;
/** Behaves like the worker pool. */
const REAP_MS = 500;

describeRedis('Redis with two clients', () => {
  const redis = useRedis();

  it('lets one take over the running jobs of the other after it vanishes and its leases expire', async () => {
    const gone = await redis.space.opened();
    const { adapter } = await redis.space.opened();
    const ids = await Promise.all([1, 2, 3].map(() => add(gone.adapter, { maxRequeues: 1 })));
    const lost = await take(gone.adapter, 3, LEASE_MS);
    expect(lost).toHaveLength(3);
    gone.wire.cut();
    const waiting = adapter.claim({ queue: 'default', limit: 3, owner: 'test', leaseMs: 60_000, waitMs: 30_000 });
    const reaper = setInterval(() => void adapter.reap(100), REAP_MS);
    const taken = await waiting;
    clearInterval(reaper);
    expect(taken.map(({ id }) => id).sort()).toEqual([...ids].sort());
    for (const job of taken) expect(job).toMatchObject({ requeues: 1, starts: 2, error: { code: 'lease_expired' } });
  });

  it('rejects the late calls of a client that was disconnected and comes back', async () => {
    const cut = await redis.space.opened({ commandTimeoutMs: 300 });
    const { adapter } = await redis.space.opened();
    await add(cut.adapter, { id: 'job' });
    const [stale] = await take(cut.adapter, 1, LEASE_MS);
    cut.wire.blackhole();
    const [taken] = await eventually(async () => {
      await adapter.reap(10);
      const jobs = await take(adapter);
      expect(jobs).toHaveLength(1);
      return jobs;
    });
    cut.wire.heal();
    await eventually(() => expect(cut.adapter.health().reason).toBeNull());
    await expect(cut.adapter.ack(stale!, 'late')).rejects.toMatchObject({ code: 'lease_lost' });
    expect(await cut.adapter.extend([{ lease: stale! }], LEASE_MS)).toEqual(['lost']);
    expect((await cut.adapter.get('job'))?.epoch).toBe(taken!.epoch);
    await adapter.ack(taken!, 'in time');
    expect(await cut.adapter.get('job')).toMatchObject({ state: 'done', result: 'in time', requeues: 1 });
  });

  it('never reuses an epoch when eight clients reap continuously', async () => {
    const clients = await Promise.all(Array.from({ length: 8 }, () => redis.space.opened()));
    await Promise.all(Array.from({ length: 40 }, () => add(clients[0]!.adapter, { maxRequeues: 1000, backoff: { baseMs: 0, capMs: 0 } })));
    const epochs = new Map<string, number[]>();
    const acked = new Map<string, number>();
    let running = true;
    const work = async ({ adapter }: (typeof clients)[number]): Promise<void> => {
      // The first leases expire before their acks. Later ones are long enough even on a slow machine.
      for (let leaseMs = 1; running; leaseMs += 10) {
        await adapter.reap(100);
        for (const job of await take(adapter, 4, leaseMs)) {
          epochs.set(job.id, [...(epochs.get(job.id) ?? []), job.epoch]);
          if (job.starts < 5) continue; // Simulates a worker that has died.
          await adapter.ack(job).then(
            () => {
              expect(acked.has(job.id)).toBe(false);
              acked.set(job.id, job.epoch);
            },
            () => undefined,
          );
        }
      }
    };
    const workers = clients.map(work);
    await eventually(() => expect(acked.size).toBe(40));
    running = false;
    await Promise.all(workers);
    for (const [id, given] of epochs) expect([id, new Set(given).size]).toEqual([id, given.length]);
    for (const job of await all(clients[0]!.adapter)) {
      expect(job).toMatchObject({ state: 'done', epoch: acked.get(job.id) });
      expect(job.starts).toBe(job.requeues + 1);
    }
  });

  it('wakes every process when one of them cancels, delays or uses a new priority', async () => {
    const { adapter } = await redis.space.opened();
    const other = await redis.space.opened();
    const claim = { queue: 'fresh', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 30_000 };
    const fresh = adapter.claim(claim);
    await add(other.adapter, { queue: 'fresh', id: 'fresh' });
    expect((await fresh)[0]?.id).toBe('fresh');
    const higher = adapter.claim(claim);
    await add(other.adapter, { queue: 'fresh', id: 'higher', priority: 9 });
    expect((await higher)[0]?.id).toBe('higher');
    await add(other.adapter, { queue: 'fresh', delayMs: 3_600_000 });
    const soon = adapter.claim(claim);
    await add(other.adapter, { queue: 'fresh', id: 'soon', delayMs: 30 });
    const [job] = await soon;
    expect(job?.id).toBe('soon');
    const told = new Promise((resolve) => adapter.subscribe(resolve));
    await other.adapter.cancel('soon');
    expect(await told).toEqual({ type: 'cancel_requested', lease: { id: 'soon', epoch: job!.epoch } });
  });

  it('wakes a waiting claim by a notification, without polling', async () => {
    // This adapter's timers never fire, so only a notification can wake its claims.
    const { adapter } = await redis.space.opened({ clock: { ...systemClock, setTimer: () => () => undefined } });
    const other = await redis.space.opened();
    for (const producer of [other.adapter, adapter, other.adapter]) {
      const waiting = adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 60_000 });
      await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
      // This call shares the claim's connection, so the claim has found no job by the time it returns.
      await adapter.counts();
      const id = await add(producer);
      expect(await waiting).toMatchObject([{ id }]);
    }
  });

  it('delivers a job at once to a user that may not run CLIENT, without opening new connections', async () => {
    await redis.server.do('acl', 'setuser', 'narrow', 'on', '>pass', '~*', '&*', '+@all', '-client');
    const { adapter } = await redis.space.opened({ url: `redis://narrow:pass@127.0.0.1:${redis.server.port}` });
    const connections = async (): Promise<number> =>
      Number(/total_connections_received:(\d+)/.exec((await redis.server.do('info', 'stats')) as string)![1]);
    const before = await connections();
    const waiting = adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 30_000 });
    await eventually(async () => expect(await redis.server.do('client', 'list')).toMatch(/cmd=xread user=narrow/));
    await add(adapter, { id: 'job' });
    expect((await waiting).map(({ id }) => id)).toEqual(['job']);
    // This includes the test's own.
    expect((await connections()) - before).toBeLessThan(20);
  });
});

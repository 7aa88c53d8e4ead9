import { hasCode, type JobRecord } from '../../../contract/index.js';
import { itWaitsForItsServer } from '../../../outage/outage-cases.fixture.js';
import { add, all, drain, eventually, FAILED, LEASE_MS, newJob, take, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import type { RedisStorageAdapter } from '../redis.adapter.js';
import type { TcpProxy } from '../../../outage/tcp-proxy.fixture.js';

const TIMEOUT_MS = 400;

async function code(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'resolved',
    (error: unknown) => (error instanceof Error && 'code' in error ? String(error.code) : String(error)),
  );
}

function writable(adapter: RedisStorageAdapter): Promise<void> {
  return eventually(() => expect(adapter.health().reason).toBeNull());
}

describeRedis('the adapter during a Redis outage', () => {
  const redis = useRedis('test', '--appendonly', 'yes', '--appendfsync', 'always', '--enable-debug-command', 'local');
  let lastWire: TcpProxy;

  itWaitsForItsServer({
    async open(options) {
      const { adapter, wire } = await redis.space.opened(options);
      lastWire = wire;
      return adapter;
    },
    stopServer: () => redis.server.kill(),
    startServer: () => redis.server.begin(),
    silenceConnections: () => lastWire.forget(),
  });

  it('repeats a write that a former master has rejected, once the server is a master again', async () => {
    // If a write of the index repair were rejected first, the connection could close before the enqueue has its reply.
    await redis.server.do('hset', redis.space.key('fmt'), 'audited', Date.now());
    const { adapter } = await redis.space.opened({ outageWaitMs: 3_600_000 });
    await adapter.counts();
    await redis.server.do('replicaof', '127.0.0.1', '1');
    const adding = add(adapter);
    await eventually(() => expect(adapter.health().writable).toBe(false));
    await redis.server.do('replicaof', 'no', 'one');
    expect([await adding]).toEqual((await all(adapter)).map(({ id }) => id));
  });

  it('declares the durability that the server is configured for', async () => {
    const { adapter } = await redis.space.adapter();
    expect(adapter.capabilities.durability).toBe('unknown');
    await adapter.open();
    expect(adapter.capabilities.durability).toBe('fsync');
    await adapter.close();
    await redis.server.do('config', 'set', 'appendfsync', 'everysec');
    await adapter.open();
    expect(adapter.capabilities.durability).toBe('interval');
  });

  it('updates its durability and warns when the append-only file is turned off at runtime', async () => {
    const { adapter } = await redis.space.opened();
    await redis.server.do('config', 'set', 'appendonly', 'no');
    await eventually(async () => {
      await adapter.checkHealth();
      expect(adapter.capabilities.durability).toBe('memory');
    });
    expect(redis.space.warnings).toEqual(['the durability of Redis changed']);
  });

  it('waits for a Redis that has not started yet, and reports that', async () => {
    const { adapter, wire } = await redis.space.adapter();
    wire.cut();
    const opening = adapter.open();
    await eventually(() => expect(adapter.health().reason).toMatch(/waiting for Redis/));
    expect(adapter.health()).toMatchObject({ state: 'opening', writable: false });
    wire.heal();
    await opening;
    await add(adapter);
    expect(adapter.health()).toMatchObject({ state: 'open', writable: true, reason: null });
  });

  it('stops waiting for Redis when it is closed', async () => {
    const { adapter, wire } = await redis.space.adapter();
    wire.cut();
    const opening = code(adapter.open());
    await eventually(() => expect(adapter.health().reason).toMatch(/waiting for Redis/));
    await adapter.close();
    expect(await opening).toBe('storage_unavailable');
    expect(adapter.health().state).toBe('closed');
  });

  it('without a wait, rejects calls at once while Redis is down, never applies them later, and recovers by itself', async () => {
    const { adapter } = await redis.space.opened({ outageWaitMs: 0 });
    await add(adapter, { id: 'held' });
    const [held] = await take(adapter);
    const waiting = adapter.claim({ queue: 'default', limit: 1, owner: 'test', leaseMs: LEASE_MS, waitMs: 60_000 });
    await new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
    await adapter.counts(); // This uses the same connection, so the claim has now received its reply and is waiting.
    await redis.server.kill();
    await eventually(() => expect(adapter.health().writable).toBe(false));
    const downUntilMs = performance.now() + 5000;
    let refused = 0;
    while (performance.now() < downUntilMs) {
      const id = `refused-${refused++}`;
      expect(await code(adapter.enqueue([newJob({ id })]))).toBe('storage_unavailable');
      expect(await code(adapter.ack(held!))).toBe('storage_unavailable');
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    await redis.server.begin();
    await writable(adapter);
    expect((await all(adapter)).map(({ id }) => id)).toEqual(['held']);
    await adapter.ack(held!);
    const id = await add(adapter);
    expect((await waiting).map((job) => job.id)).toEqual([id]);
    expect(redis.space.warnings).toEqual(['lost the connection to Redis', 'reconnected to Redis']);
  });

  it('closes although Redis is gone, without waiting for any reply', async () => {
    // This exceeds the test's timeout, so the test fails if anything waits for a reply.
    const { adapter } = await redis.space.opened({ commandTimeoutMs: 3_600_000 });
    await add(adapter);
    await take(adapter);
    await redis.server.kill();
    await eventually(() => expect(adapter.health().writable).toBe(false));
    await adapter.close();
    expect(adapter.health().state).toBe('closed');
  });

  it('closes while it is connecting to a hung Redis, without waiting for the timeout', async () => {
    const { adapter } = await redis.space.adapter({ commandTimeoutMs: 3_600_000 });
    redis.server.freeze(true);
    const opening = code(adapter.open());
    await eventually(() => expect(adapter.health().reason).toBe('connecting to Redis'));
    await adapter.close();
    expect(await opening).toBe('storage_unavailable');
    redis.server.freeze(false);
  });

  it('upholds every invariant across kill -9 of a Redis that syncs every write (I1-I5)', async () => {
    const { adapter } = await redis.space.opened();
    const sent = new Set<string>();
    const enqueued = new Set<string>();
    const acked = new Map<string, number>();
    const epochs = new Map<string, number>();
    let running = true;
    const work = async (name: string): Promise<void> => {
      for (let i = 0; running; i++) {
        try {
          const id = `${name}-${i}`;
          sent.add(id);
          await adapter.enqueue([newJob({ id, maxRequeues: 1000 })]);
          enqueued.add(id);
          for (const job of await take(adapter, 2, 500)) {
            expect(job.epoch).toBeGreaterThan(epochs.get(job.id) ?? 0);
            epochs.set(job.id, job.epoch);
            await adapter.ack(job, String(job.epoch));
            acked.set(job.id, job.epoch);
          }
        } catch (error) {
          if (!hasCode(error, 'storage_unavailable') && !hasCode(error, 'outcome_unknown') && !hasCode(error, 'lease_lost')) throw error;
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
        if (i % 10 === 9) await adapter.reap(100).catch(() => undefined);
      }
    };
    const workers = Array.from({ length: 16 }, (_, n) => work(`w${n}`));
    for (let round = 0; round < 3; round++) {
      const target = acked.size + 100;
      await eventually(() => expect(acked.size).toBeGreaterThan(target));
      await redis.server.kill();
      await redis.server.begin();
    }
    running = false;
    await Promise.all(workers);
    await writable(adapter);
    const jobs = new Map((await all(adapter)).map((job) => [job.id, job]));
    for (const id of enqueued) expect(jobs.has(id)).toBe(true);
    for (const id of jobs.keys()) expect(sent.has(id)).toBe(true);
    for (const [id, epoch] of acked) expect(jobs.get(id)).toMatchObject({ state: 'done', result: String(epoch) });
    await eventually(async () => {
      await adapter.reap(100);
      await drain(adapter);
      expect(await adapter.counts()).toEqual({ delayed: 0, ready: 0, active: 0, done: jobs.size, dead: 0, cancelled: 0 });
    });
  });

  it('fails no call while its scripts are flushed repeatedly', async () => {
    const { adapter } = await redis.space.opened();
    let flushing = true;
    const flush = async (): Promise<void> => {
      while (flushing) await redis.server.do('script', 'flush');
    };
    const saboteur = flush();
    const ids = await Promise.all(Array.from({ length: 300 }, () => add(adapter)));
    await Promise.all([1, 2, 3].map(() => add(adapter, { delayMs: 1 })));
    const done = await drain(adapter);
    await adapter.prune({ keepFinished: 100, keepFinishedMs: 0, keepDeadMs: 0 });
    flushing = false;
    await saboteur;
    for (const id of ids) expect(done).toContain(id);
  });

  it('detects a half-open connection, and reports an unknown outcome', async () => {
    const { adapter, wire } = await redis.space.opened({ commandTimeoutMs: TIMEOUT_MS, outageWaitMs: 0 });
    await add(adapter, { id: 'held' });
    const [held] = await take(adapter);
    wire.blackhole();
    const outcomes = await Promise.all([code(add(adapter)), code(adapter.ack(held!)), code(adapter.get('held'))]);
    expect(outcomes).toEqual(['outcome_unknown', 'outcome_unknown', 'storage_unavailable']);
    expect(await code(add(adapter))).toBe('storage_unavailable');
    expect(adapter.health().writable).toBe(false);
    wire.heal();
    await writable(adapter);
    await adapter.ack(held!);
    expect((await adapter.get('held'))?.state).toBe('done');
  });

  it('returns the last known counts while Redis hangs, and fresh ones when it is back (R14)', async () => {
    const { adapter } = await redis.space.opened();
    await add(adapter);
    const counts = await adapter.counts();
    redis.server.freeze(true);
    expect(await adapter.counts()).toEqual(counts);
    const adding = add(adapter);
    redis.server.freeze(false);
    await adding;
    expect(await adapter.counts()).toEqual({ ...counts, ready: 2 });
  });

  it('releases a job whose claim reply was lost, without waiting for its lease to expire', async () => {
    const { adapter, wire } = await redis.space.opened({ commandTimeoutMs: TIMEOUT_MS });
    await add(adapter, { id: 'held', priority: 9 });
    const [held] = await take(adapter);
    await add(adapter, { id: 'lost' });
    wire.mute();
    expect(await code(take(adapter))).toBe('outcome_unknown');
    wire.heal();
    await writable(adapter);
    const [lost] = await take(adapter);
    expect(lost).toMatchObject({ id: 'lost', starts: 2, releases: 1, requeues: 0, attempts: 0 });
    await adapter.ack(held!);
  });

  it('does not release a job whose ack was undone by a crash of Redis', async () => {
    const { adapter } = await redis.space.opened();
    const id = await add(adapter);
    const [job] = await take(adapter);
    await redis.server.do('save');
    await adapter.ack(job!);
    await redis.server.do('config', 'set', 'appendonly', 'no');
    await redis.server.do('debug', 'reload', 'nosave');
    await redis.server.do('client', 'kill', 'type', 'normal');
    await eventually(() => expect(redis.space.warnings).toContain('reconnected to Redis'));
    expect(await adapter.get(id)).toMatchObject({ state: 'active', releases: 0 });
  });

  it('accepts the repeat of a settle whose reply was lost', async () => {
    const { adapter, wire } = await redis.space.opened({ commandTimeoutMs: TIMEOUT_MS });
    await add(adapter);
    const [job] = await take(adapter);
    wire.mute();
    expect(await code(adapter.nack(job!, FAILED, { dead: true }))).toBe('outcome_unknown');
    wire.heal();
    await writable(adapter);
    await adapter.nack(job!, FAILED, { dead: true });
    expect(await code(adapter.ack(job!))).toBe('lease_lost');
  });

  it('recovers both halves of a settle and a claim whose shared reply was lost', async () => {
    const { adapter, wire } = await redis.space.opened({ commandTimeoutMs: TIMEOUT_MS });
    await add(adapter, { id: 'first' });
    await add(adapter, { id: 'second' });
    const [first] = await take(adapter);
    wire.mute();
    expect(await Promise.all([code(adapter.ack(first!)), code(take(adapter))])).toEqual(['outcome_unknown', 'outcome_unknown']);
    wire.heal();
    await writable(adapter);
    expect(await adapter.get('first')).toMatchObject({ state: 'done', starts: 1, releases: 0 });
    await adapter.ack(first!);
    expect(await take(adapter)).toMatchObject([{ id: 'second', starts: 2, releases: 1, attempts: 0 }]);
  });

  it('reconnects when the server has become a replica, and rejects calls in the meantime', async () => {
    const { adapter } = await redis.space.opened({ outageWaitMs: 0 });
    await add(adapter);
    await redis.server.do('replicaof', '127.0.0.1', '1');
    await eventually(async () => expect(await code(add(adapter))).toBe('storage_unavailable'));
    await eventually(async () => expect((await adapter.checkHealth()).writable).toBe(false));
    await redis.server.do('replicaof', 'no', 'one');
    await writable(adapter);
    await add(adapter);
  });

  it('rejects calls while another script blocks Redis, and continues afterwards', async () => {
    const { adapter } = await redis.space.opened({ commandTimeoutMs: TIMEOUT_MS, outageWaitMs: 0 });
    await add(adapter);
    await redis.server.do('config', 'set', 'busy-reply-threshold', '50');
    const endless = redis.server.do('eval', 'while true do end', '0').catch(() => undefined);
    await eventually(async () => expect((await adapter.checkHealth()).writable).toBe(false));
    expect(['storage_unavailable', 'outcome_unknown']).toContain(await code(add(adapter)));
    await redis.server.do('script', 'kill');
    await endless;
    await writable(adapter);
    const jobs: JobRecord[] = await take(adapter);
    expect(jobs).toHaveLength(1);
  });
});

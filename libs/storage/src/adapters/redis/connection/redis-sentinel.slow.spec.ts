/**
 * Leak detection is off, because ioredis leaves timers running for up to two seconds after a Sentinel closes a connection.
 *
 * @jest-environment node
 */
import { add, all, eventually } from '../adapter.fixture.js';
import { describeRedis, RedisServer } from '../redis-server.fixture.js';
import { RedisStorageAdapter } from '../redis.adapter.js';

/** This exceeds a test's timeout, so the test fails if the adapter waits for a reply. */
const FOR_EVER_MS = 3_600_000;

describeRedis('Redis behind Sentinels', () => {
  let master: RedisServer;
  let replica: RedisServer;
  let sentinels: RedisServer[];
  let adapter: RedisStorageAdapter | null;

  beforeEach(async () => {
    adapter = null;
    // Otherwise the Sentinel demotes it from master after ten seconds.
    master = await RedisServer.start('--rename-command', 'REPLICAOF', '', '--rename-command', 'SLAVEOF', '');
    replica = await RedisServer.start('--replicaof', `127.0.0.1 ${master.port}`);
    const monitor = `sentinel monitor jobs 127.0.0.1 ${master.port} 1`;
    sentinels = await Promise.all([1, 2].map(() => RedisServer.startSentinel(monitor)));
  });

  afterEach(async () => {
    await adapter?.close();
    await Promise.all([master, replica, ...sentinels].map((server) => server.stop()));
  });

  function connect(commandTimeoutMs?: number): RedisStorageAdapter {
    const hosts = sentinels.map(({ port }) => `127.0.0.1:${port}`);
    adapter = new RedisStorageAdapter({ url: `redis+sentinel://${hosts.join(',')}/jobs`, ...(commandTimeoutMs && { commandTimeoutMs }) });
    return adapter;
  }

  /** Enqueues until a job arrives at the former replica, which shows that it has become the master. */
  async function goesToNewMaster(): Promise<void> {
    await eventually(async () => expect(await replica.do('ROLE')).toEqual(expect.arrayContaining(['master'])));
    let tries = 0;
    await eventually(async () => {
      const id = `after-${++tries}`;
      await add(adapter!, { id });
      expect(await replica.do('EXISTS', `{orchd}:j:${id}`)).toBe(1);
    });
  }

  it('switches to the new master after a planned failover, although the old one still accepts commands', async () => {
    await connect().open();
    await add(adapter!, { id: 'before' });
    await eventually(async () => expect(await replica.do('EXISTS', '{orchd}:j:before')).toBe(1));
    // The command is rejected until the Sentinel has discovered the replica.
    const received: string[] = [];
    await adapter!.onBroadcast('news', (text) => received.push(text));
    await eventually(() => sentinels[0]!.do('SENTINEL', 'FAILOVER', 'jobs'));
    await goesToNewMaster();
    await eventually(async () => expect(await replica.do('PUBLISH', '{orchd}:0:news', 'other-sender' + 'hello')).toBe(1));
    await eventually(() => expect(received).toEqual(['hello']));
  });

  it('switches to the new master when the old one accepts connections but does not respond', async () => {
    await connect().open();
    await eventually(async () => expect(await sentinels[0]!.do('SENTINEL', 'REPLICAS', 'jobs')).toHaveLength(1));
    master.freeze(true);
    await eventually(() => sentinels[0]!.do('SENTINEL', 'FAILOVER', 'jobs'));
    await goesToNewMaster();
  });

  it('resends the enqueues in flight to the new master', async () => {
    const url = `redis+sentinel://127.0.0.1:${sentinels[0]!.port}/jobs`;
    adapter = new RedisStorageAdapter({ url, resendEnqueues: true, outageWaitMs: FOR_EVER_MS });
    await adapter.open();
    await eventually(async () => expect(await sentinels[0]!.do('SENTINEL', 'REPLICAS', 'jobs')).toHaveLength(1));
    master.freeze(true);
    const payloads = ['1', '2', '3'];
    const failover = eventually(() => sentinels[0]!.do('SENTINEL', 'FAILOVER', 'jobs'));
    await Promise.all([failover, ...payloads.map((payload) => add(adapter!, { payload }))]);
    expect((await all(adapter)).map(({ payload }) => payload)).toEqual(payloads);
  });

  it('tries the next Sentinel when one accepts connections but does not respond', async () => {
    sentinels[0]!.freeze(true);
    await connect(FOR_EVER_MS).open();
    await add(adapter!);
    await adapter!.close();
  });

  it('uses the password of the master for Sentinels that require one, if none is configured for them', async () => {
    await master.do('config', 'set', 'requirepass', 's3cret');
    const monitor = [`sentinel monitor jobs 127.0.0.1 ${master.port} 1`, 'sentinel auth-pass jobs s3cret'];
    const guarded = await RedisServer.startSentinel(...monitor, 'requirepass s3cret');
    sentinels.push(guarded);
    adapter = new RedisStorageAdapter({ url: `redis+sentinel://:s3cret@127.0.0.1:${guarded.port}/jobs` });
    await adapter.open();
    await add(adapter);
  });

  it('closes while no Sentinel responds', async () => {
    for (const sentinel of sentinels) sentinel.freeze(true);
    const opening = expect(connect(FOR_EVER_MS).open()).rejects.toMatchObject({ code: 'storage_unavailable' });
    await eventually(() => expect(adapter!.health().reason).toBe('connecting to Redis'));
    await adapter!.close();
    await opening;
  });

  it('closes while the master does not respond', async () => {
    master.freeze(true);
    const opening = expect(connect(FOR_EVER_MS).open()).rejects.toMatchObject({ code: 'storage_unavailable' });
    await eventually(() => expect(adapter!.health().reason).toBe('connecting to Redis'));
    await adapter!.close();
    await opening;
  });
});

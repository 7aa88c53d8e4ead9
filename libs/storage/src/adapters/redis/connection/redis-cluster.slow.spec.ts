import type { StorageAdapter } from '../../../contract/index.js';
import { add, all, drain, eventually, newJob, take } from '../adapter.fixture.js';
import type { RedisStorageOptions } from '../redis-options.js';
import { describeRedis, RedisServer } from '../redis-server.fixture.js';
import { RedisStorageAdapter } from '../redis.adapter.js';
import { TcpProxy } from '../../../outage/tcp-proxy.fixture.js';

const MASTERS = 3;

describeRedis('Redis Cluster', () => {
  let servers: RedisServer[];
  const adapters: StorageAdapter[] = [];

  beforeAll(async () => {
    servers = await RedisServer.startCluster(MASTERS, '--cluster-node-timeout', '2000', '--cluster-require-full-coverage', 'no');
    for (const server of servers) await eventually(async () => expect(await server.do('cluster', 'info')).toContain('cluster_state:ok'));
  });

  afterEach(async () => {
    await Promise.all(adapters.splice(0).map((adapter) => adapter.close()));
  });

  afterAll(async () => {
    await Promise.all(servers.map((server) => server.stop()));
  });

  async function opened(url: string, prefix: string, options: RedisStorageOptions = {}): Promise<StorageAdapter> {
    const adapter = new RedisStorageAdapter({ url, prefix, ...options });
    adapters.push(adapter);
    await adapter.open();
    return adapter;
  }

  it('connects to the node that owns the namespace, whichever node it contacts first', async () => {
    for (const [i, server] of servers.entries()) {
      const writer = await opened(server.url, 'tenant');
      await add(writer, { id: `job-${i}`, payload: 'x'.repeat(500), dedupeKey: `key ${i}` });
      await add(writer, { id: `later-${i}`, delayMs: 5 });
    }
    const reader = await opened(servers[0]!.url, 'tenant');
    await eventually(async () => {
      await drain(reader);
      expect((await all(reader)).filter(({ state }) => state === 'done')).toHaveLength(2 * MASTERS);
    });
  });

  it('shares records and broadcasts, whichever node a process contacts first', async () => {
    const [sender, receiver] = [await opened(servers[0]!.url, 'shared'), await opened(servers[1]!.url, 'shared')];
    const received: string[] = [];
    await receiver.onBroadcast('news', (text) => received.push(text));
    await sender.changeRecord({ kind: 'setting', name: '{other}', text: 'on', ttlMs: 600_000 });
    await sender.broadcast('news', 'changed');
    await eventually(() => expect(received).toEqual(['changed']));
    expect(await receiver.listRecords('setting')).toMatchObject([{ name: '{other}', text: 'on' }]);
  });

  it('keeps the keys of groups, unique keys, children and steps in one slot, even if their names contain hash tags', async () => {
    const adapter = await opened(servers[0]!.url, 'composed');
    const group = { key: '}{other}', limit: 1 };
    await add(adapter, { id: 'parent', group });
    await add(adapter, { group, unique: { key: '{another}' } });
    const [parent] = await take(adapter);
    await adapter.save(parent!, '{step}', 'value');
    await adapter.enqueue([newJob({ parent: 'parent' }), newJob({ parent: 'parent' })], { lease: parent! });
    await adapter.ack((await take(adapter))[0]!);
    const owner = servers[await ownerOf('composed')]!;
    const keys = (await owner.do('keys', '{composed}:c:*')) as string[];
    expect(keys).toHaveLength(10);
    const slots = await Promise.all([...keys, '{composed}:fmt'].map((key) => owner.do('cluster', 'keyslot', key)));
    expect(new Set(slots).size).toBe(1);
    await adapter.ack(parent!);
    expect(await drain(adapter)).toHaveLength(2);
  });

  it('keeps namespaces apart, on different nodes', async () => {
    const prefixes = Array.from({ length: 12 }, (_, i) => `space-${i}`);
    for (const prefix of prefixes) await add(await opened(servers[1]!.url, prefix), { id: prefix });
    const sizes = await Promise.all(servers.map((server) => server.do('dbsize')));
    for (const size of sizes) expect(size).toBeGreaterThan(0);
    for (const prefix of prefixes) expect((await all(await opened(servers[2]!.url, prefix))).map(({ id }) => id)).toEqual([prefix]);
  });

  it('tries the next node if the first one is down', async () => {
    const gone = await TcpProxy.before(servers[0]!.port);
    gone.cut();
    const adapter = await opened([gone.url, ...servers.map(({ port }) => `127.0.0.1:${port}`)].join(','), 'seeds');
    await gone.close();
    await add(adapter);
    expect(await take(adapter)).toHaveLength(1);
  });

  /** Returns the index of the server that owns the slot of a namespace. */
  async function ownerOf(prefix: string): Promise<number> {
    const asked = await Promise.allSettled(servers.map((server) => server.do('exists', `{${prefix}}:fmt`)));
    return asked.findIndex(({ status }) => status === 'fulfilled');
  }

  it('resends an enqueue whose connection the node has closed', async () => {
    const adapter = await opened(servers[0]!.url, 'resent', { resendEnqueues: true, outageWaitMs: 3_600_000 });
    const owner = servers[await ownerOf('resent')]!;
    await owner.do('client', 'pause', 3_600_000, 'write');
    const interrupt = async (): Promise<void> => {
      await eventually(async () => expect(await owner.do('client', 'list')).toContain('flags=b'));
      await owner.do('client', 'kill', 'type', 'normal');
    };
    await Promise.all([add(adapter), interrupt().finally(() => owner.do('client', 'unpause'))]);
    expect(await all(adapter)).toHaveLength(1);
  });

  it('tries the next node if the first one accepts connections but does not respond', async () => {
    const prefixes = Array.from({ length: 12 }, (_, i) => `frozen-${i}`);
    const owners = await Promise.all(prefixes.map(ownerOf));
    const prefix = prefixes[owners.findIndex((owner) => owner !== 0)]!;
    servers[0]!.freeze(true);
    try {
      // This exceeds the test's timeout, so the test fails if the adapter waits for a reply.
      const hosts = servers.map(({ port }) => `127.0.0.1:${port}`);
      const adapter = await opened(`redis://${hosts.join(',')}`, prefix, { commandTimeoutMs: 3_600_000 });
      await add(adapter);
    } finally {
      servers[0]!.freeze(false);
    }
    for (const server of servers)
      await eventually(async () => expect(await server.do('cluster', 'info')).toContain('cluster_slots_ok:16384'));
  });

  it('holds or rejects calls without applying them while the namespace moves to another node, and then follows it', async () => {
    const adapter = await opened(servers[0]!.url, 'moving', { outageWaitMs: 0 });
    const patient = await opened(servers[0]!.url, 'moving', { outageWaitMs: 3_600_000 });
    const slot = Number(await servers[0]!.do('cluster', 'keyslot', '{moving}:fmt'));
    const ids = await Promise.all(servers.map((server) => server.do('cluster', 'myid')));
    const from = await ownerOf('moving');
    const to = (from + 1) % MASTERS;
    await add(adapter, { id: 'before' });
    const [running] = await take(adapter);
    await add(adapter, { id: 'waiting' });
    const move = async (pattern: RegExp): Promise<void> => {
      for (;;) {
        const keys = ((await servers[from]!.do('cluster', 'getkeysinslot', slot, 100)) as string[]).filter((key) => pattern.test(key));
        if (keys.length === 0) return;
        await servers[from]!.do('migrate', '127.0.0.1', servers[to]!.port, '', 0, 5000, 'KEYS', ...keys);
      }
    };
    const refusesAll = async (): Promise<void> => {
      const calls = [
        add(adapter, { id: 'refused' }),
        adapter.ack(running!),
        take(adapter),
        adapter.get('before'),
        adapter.redrive('before'),
      ];
      for (const call of calls) await expect(call).rejects.toMatchObject({ code: 'storage_unavailable' });
      await eventually(async () =>
        expect(await adapter.checkHealth()).toMatchObject({ writable: false, reason: expect.stringContaining('being moved') }),
      );
    };
    await servers[to]!.do('cluster', 'setslot', slot, 'importing', String(ids[from]));
    await servers[from]!.do('cluster', 'setslot', slot, 'migrating', String(ids[to]));
    const held = add(patient, { id: 'with-patience', delayMs: 3_600_000 });
    await refusesAll();
    await move(/:j:/);
    await refusesAll();
    await move(/:/);
    await refusesAll();
    for (const server of servers) await server.do('cluster', 'setslot', slot, 'node', String(ids[to]));
    await held;
    await eventually(async () => expect((await all(adapter)).map(({ id }) => id)).toEqual(['before', 'waiting', 'with-patience']));
    await eventually(() => expect(adapter.health().writable).toBe(true));
    await adapter.ack(running!);
    expect((await take(adapter)).map(({ id }) => id)).toEqual(['waiting']);
  });
});

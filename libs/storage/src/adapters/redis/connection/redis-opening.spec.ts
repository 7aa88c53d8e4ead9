import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { InvalidArgumentError } from '../../../contract/index.js';
import { eventually } from '../adapter.fixture.js';
import { describeRedis, RedisServer } from '../redis-server.fixture.js';
import { RedisStorageAdapter } from '../redis.adapter.js';

/** Replies to INFO with the given text, and to every other command with `reply`. */
class FakeRedis {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  constructor(
    public info: string,
    public reply = '+OK',
  ) {
    this.#server = createServer((socket) => {
      this.#sockets.add(socket);
      socket.on('error', () => undefined);
      socket.on('data', (chunk) => {
        for (const command of chunk.toString().match(/\*\d+\r\n\$\d+\r\n(\w+)/g) ?? []) {
          const isInfo = /info$/i.test(command);
          socket.write(isInfo ? `$${this.info.length}\r\n${this.info}\r\n` : `${this.reply}\r\n`);
        }
      });
    });
  }

  async url(): Promise<string> {
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    return `redis://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

describe('opening a Redis', () => {
  it.each(['5.0.14', '6.0.16', '6.2.14'])('rejects version %s and reports that version', async (version) => {
    const fake = new FakeRedis(`# Server\r\nredis_version:${version}\r\nrun_id:abc\r\n`);
    const adapter = new RedisStorageAdapter({ url: await fake.url() });
    await expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable', message: expect.stringContaining(version) });
    expect(adapter.health().state).toBe('closed');
    await adapter.close();
    await fake.close();
  });

  it('waits while the server is loading its data', async () => {
    const fake = new FakeRedis('# Server\r\nredis_version:7.0.0\r\nloading:1\r\n');
    const adapter = new RedisStorageAdapter({ url: await fake.url() });
    const opening = adapter.open();
    await new Promise<void>((resolve) => {
      const look = (): void => {
        if (adapter.health().reason?.includes('LOADING')) resolve();
        else setImmediate(look);
      };
      look();
    });
    await adapter.close();
    await expect(opening).rejects.toMatchObject({ code: 'storage_unavailable' });
    await fake.close();
  });

  it.each([
    ['is too old', { info: 'redis_version:6.2.14' }, /too old/],
    ['has no script flags', { reply: "-ERR user_script:1: unexpected symbol near '#'" }, /unexpected symbol.*script flags/],
    ['has no scripts', { reply: "-ERR unknown command 'evalsha'" }, /unknown command 'evalsha'/],
    ['has other data under the prefix', { reply: '-WRONGTYPE Operation against a key' }, /choose a prefix/],
  ])('waits for a busy server, and gives up once it turns out that the server %s', async (_, change, message) => {
    const fake = new FakeRedis('redis_version:7.4.0', '-ERR max number of clients reached');
    const adapter = new RedisStorageAdapter({ url: await fake.url() });
    const opening = expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable', message: expect.stringMatching(message) });
    await eventually(() => expect(adapter.health().reason).toMatch(/waiting for Redis.*max number/));
    Object.assign(fake, change);
    await opening;
    await fake.close();
  });

  it('closes although a TLS handshake hangs', async () => {
    const sockets = new Set<Socket>();
    const silent = createServer((socket) => sockets.add(socket.on('error', () => undefined)));
    silent.listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    // This exceeds the test's timeout, so the test fails if the adapter waits for a reply.
    const adapter = new RedisStorageAdapter({ url: `rediss://127.0.0.1:${port}`, commandTimeoutMs: 3_600_000 });
    const opening = expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable' });
    await eventually(() => expect(sockets.size).toBe(1));
    await adapter.close();
    await opening;
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => silent.close(resolve));
  });

  it.each([
    ['redisUrl', { url: 'localhost:6379' }],
    ['redisUrl', { url: 'redis://h:99999' }],
    ['redisPrefix', { prefix: 'a{b}' }],
    ['redisPrefix', { prefix: '' }],
    ['commandTimeoutMs', { commandTimeoutMs: 0 }],
  ])('rejects an invalid %s before it connects', (field, options) => {
    const make = (): unknown => new RedisStorageAdapter(options);
    expect(make).toThrow(InvalidArgumentError);
    expect(make).toThrow(expect.objectContaining({ field }));
  });
});

describeRedis('opening a Redis that denies the requested access', () => {
  let server: RedisServer;
  let cluster: RedisServer;

  beforeAll(async () => {
    server = await RedisServer.start('--databases', '4');
    await server.do('acl', 'setuser', 'narrow', 'on', '>pass', '~*', '&*', '+@all', '-select');
    for (const command of ['info', 'eval', 'hsetnx'])
      await server.do('acl', 'setuser', `no-${command}`, 'on', '>pass', '~*', '+@all', `-${command}`);
    cluster = await RedisServer.start('--cluster-enabled', 'yes');
  });

  afterAll(async () => {
    await server.stop();
    await cluster.stop();
  });

  it.each([
    ['a database that it does not have', () => `${server.url}/99`, /DB index.*database number/],
    ['a database that the user may not choose', () => `redis://narrow:pass@127.0.0.1:${server.port}/3`, /NOPERM.*'select'/],
    ['a database other than 0 of a Cluster', () => `${cluster.url}/3`, /(SELECT is not allowed|DB index).*database number/],
    ['a user without INFO', () => `redis://no-info:pass@127.0.0.1:${server.port}`, /user's ACL/],
    ['a user without EVAL', () => `redis://no-eval:pass@127.0.0.1:${server.port}`, /user's ACL/],
    ['a user without HSETNX', () => `redis://no-hsetnx:pass@127.0.0.1:${server.port}`, /user's ACL/],
  ])('fails with the reason, and writes nothing to another database: %s', async (_, url, reason) => {
    const opening = new RedisStorageAdapter({ url: url() }).open();
    await expect(opening).rejects.toMatchObject({ code: 'storage_unavailable', message: expect.stringMatching(reason) });
    for (const each of [server, cluster]) expect(await each.do('dbsize')).toBe(0);
  });

  it('waits for a user that it does not know, reports the reason, and writes nothing', async () => {
    const adapter = new RedisStorageAdapter({ url: `redis://nobody:pass@127.0.0.1:${server.port}` });
    const opening = expect(adapter.open()).rejects.toMatchObject({ code: 'storage_unavailable' });
    try {
      await eventually(() => expect(adapter.health().reason).toMatch(/WRONGPASS/));
    } finally {
      await adapter.close();
    }
    await opening;
    expect(await server.do('dbsize')).toBe(0);
  });

  it('uses the requested database', async () => {
    const adapter = new RedisStorageAdapter({ url: `${server.url}/3` });
    await adapter.open();
    await adapter.close();
    expect(await server.do('dbsize')).toBe(0);
    expect(await server.do('info', 'keyspace')).toContain('db3:');
  });
});

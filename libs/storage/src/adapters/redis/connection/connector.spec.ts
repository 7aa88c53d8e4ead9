/**
 * Leak detection is off, because ioredis leaves timers running for up to two seconds after a connection through a Sentinel.
 *
 * @jest-environment node
 */
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { eventually } from '../adapter.fixture.js';
import { script } from '../lua/script.js';
import { freePort } from '../../../free-port.fixture.js';
import { describeRedis, RedisServer } from '../redis-server.fixture.js';
import { Certificates } from './certificates.fixture.js';
import { Connection } from './connection.js';
import { Connector, type ConnectorOptions } from './connector.js';
import { describeErrorSecrets } from './error-secrets.fixture.js';
import { createClient, NODE_TIMEOUT_MS } from './ioredis-client.js';
import { parseRedisUrl } from './redis-url.js';
import { TcpProxy } from '../../../outage/tcp-proxy.fixture.js';

const KEY = '{orchd}:fmt';
const TIMEOUT_MS = 1000;

function blockEventLoop(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

describeRedis('a connection to Redis', () => {
  let certificates: Certificates;
  let server: RedisServer;
  let others: RedisServer[];
  const ports = { server: 0, Sentinel: 0, Cluster: 0 };
  const kinds = ['server', 'Sentinel', 'Cluster'] as const;
  const connections: Connection[] = [];

  beforeAll(async () => {
    certificates = new Certificates();
    for (const kind of kinds) ports[kind] = await freePort();
    const settings = (port: number) => [...certificates.serverSettings(port), ['tls-auth-clients', 'no'] as const];
    const flags = (port: number) => settings(port).flatMap(([name, value]) => [`--${name}`, value]);
    server = await RedisServer.start(...flags(ports.server));
    const node = await RedisServer.start(...flags(ports.Cluster), '--cluster-enabled', 'yes');
    const lines = settings(ports.Sentinel).map((setting) => setting.join(' '));
    others = [node, await RedisServer.startSentinel(...lines, `sentinel monitor jobs 127.0.0.1 ${ports.server} 1`)];
    await node.do('cluster', 'addslotsrange', '0', '16383');
    await eventually(async () => expect(await node.do('cluster', 'info')).toContain('cluster_state:ok'));
  });

  afterAll(async () => {
    for (const connection of connections) connection.drop();
    await Promise.all([server, ...others].map((each) => each.stop()));
    certificates.remove();
  });

  function urlOf(kind: keyof typeof ports): string {
    return kind === 'Sentinel' ? `rediss+sentinel://127.0.0.1:${ports[kind]}/jobs` : `rediss://127.0.0.1:${ports[kind]}`;
  }

  function connect(url: string, ioredis: ConnectorOptions['ioredis'] = { sentinelTLS: {} }) {
    const connector = new Connector({ target: parseRedisUrl(url), key: KEY, name: 'test', timeoutMs: TIMEOUT_MS, ioredis });
    return connector.connect(new AbortController().signal);
  }

  async function open(url: string): Promise<Connection> {
    const connection = new Connection(await connect(url), KEY);
    connections.push(connection);
    return connection;
  }

  it.each(kinds)('rejects the untrusted certificate of a %s, and reports the remedy', async (kind) => {
    await expect(connect(urlOf(kind))).rejects.toThrow(/ORCHD_REDIS_CA_FILE.*sslmode=no-verify/);
  });

  describeErrorSecrets();

  it.each(kinds)('reports the scheme that connects to a TLS port through a %s', async (kind) => {
    const url = `${urlOf(kind)}?sslmode=no-verify`;
    const failure = connect(urlOf(kind).replace('rediss', 'redis'), { sentinelTLS: { rejectUnauthorized: false } });
    await expect(failure).rejects.toThrow(`If the server requires TLS, use a ${new URL(url).protocol}// URL.`);
    expect(await (await open(url)).call('ping')).toBe('PONG');
  });

  it('reports the remedy if the server hangs up during the TLS handshake', async () => {
    const plain = createServer((socket) => socket.once('data', () => socket.end())).listen(0, '127.0.0.1');
    await once(plain, 'listening');
    const failure = connect(`rediss://127.0.0.1:${(plain.address() as AddressInfo).port}`).finally(() => plain.close());
    await expect(failure).rejects.toThrow('check that the port in the URL uses TLS');
  });

  it('reports the setting for Sentinels that require TLS', async () => {
    await expect(connect(urlOf('Sentinel'), {})).rejects.toThrow('set ORCHD_REDIS_SENTINEL_TLS=on');
  });

  it('does not suggest TLS for a closed port, or for a server that has worked without it', async () => {
    const wire = await TcpProxy.before(server.port);
    const { url } = wire;
    const connector = new Connector({ target: parseRedisUrl(url), key: KEY, name: 'test', timeoutMs: 30_000 });
    const { signal } = new AbortController();
    await connector.connect(signal);
    wire.cut();
    await expect(connector.connect(signal).finally(() => wire.close())).rejects.toThrow(/^(?!.*TLS)cannot connect/);
    await expect(connect(url)).rejects.toThrow(/^(?!.*TLS).*ECONNREFUSED/);
  });

  it('reports the remedy for a certificate with another name', async () => {
    await expect(connect(urlOf('server'), { tls: { ca: certificates.read(certificates.ca) } })).rejects.toThrow('ORCHD_REDIS_TLS_NAME');
  });

  it('accepts an address as the name in the certificate, and no other address', async () => {
    const port = await freePort();
    const settings = [...certificates.serverSettings(port), ['tls-auth-clients', 'no']];
    const tunnelled = await RedisServer.start(...settings.flatMap(([name, value]) => [`--${name}`, value]));
    others.push(tunnelled);
    await tunnelled.do('config', 'set', ...certificates.issue('IP:192.0.2.7'));
    const expecting = (servername: string) =>
      connect(`rediss://127.0.0.1:${port}`, { tls: { ca: certificates.read(certificates.ca), servername } });
    const connection = new Connection(await expecting('192.0.2.7'), KEY);
    connections.push(connection);
    expect(await connection.call('ping')).toBe('PONG');
    await expect(expecting('192.0.2.8')).rejects.toThrow('ORCHD_REDIS_TLS_NAME');
  });

  it('accepts any certificate with sslmode=no-verify, even if the event loop is blocked during the handshake', async () => {
    const opening = Promise.all(kinds.map((kind) => open(`${urlOf(kind)}?sslmode=no-verify`)));
    await nextTurn();
    blockEventLoop(TIMEOUT_MS + NODE_TIMEOUT_MS);
    for (const connection of await opening) expect(await connection.call('ping')).toBe('PONG');
  });

  it('handles every error of a socket that is closed during its handshake', async () => {
    const redis = createClient({ host: '127.0.0.1', port: ports.server, tls: {}, retryStrategy: null }, TIMEOUT_MS);
    const connecting = redis
      .on('error', () => undefined)
      .connect()
      .catch(() => undefined);
    await nextTurn();
    if (redis.stream.connecting) await once(redis.stream, 'connect');
    redis.disconnect();
    await connecting;
    for (const message of ['first', 'second']) expect(() => redis.stream.emit('error', new Error(message))).not.toThrow();
  });

  it('waits for a request that was not fully sent when the event loop was blocked', async () => {
    const connection = await open(server.url);
    await nextTurn();
    const reply = connection.call('exists', 'k'.repeat(2 ** 23));
    blockEventLoop(TIMEOUT_MS + 10);
    expect(await reply).toBe(0);
  });

  it('keeps the order of writes whose scripts the server does not have', async () => {
    const connected = await connect(server.url);
    const connection = new Connection(connected, KEY);
    connections.push(connection);
    const [known, unknown] = [1, 2].map((n) => script('count', 'write', [], `return redis.call('INCR', 'order') + 0 * ${n}`));
    await connection.run(known!, []);
    expect(await Promise.all([connection.run(unknown!, []), connection.run(known!, [])])).toEqual([2, 3]);

    await server.do('script', 'flush');
    const first = connection.run(known!, []);
    // This write starts after the first NOSCRIPT and before the second one.
    const third = connected.redis.ping().then(() => connection.run(known!, []));
    const second = connection.run(known!, []);
    expect(await Promise.all([first, second, third])).toEqual([4, 5, 6]);
  });

  it('ignores a NOSCRIPT that arrives after the timeout', async () => {
    const connected = await connect(server.url);
    const connection = new Connection({ ...connected, timeoutMs: 20 }, KEY);
    let reply: (error: Error) => void = () => undefined;
    connected.redis.call = () => new Promise((_, reject) => (reply = reject));
    let sourceReads = 0;
    const unknown = {
      ...script('unknown', 'read', [], 'return 1'),
      get source() {
        return `return ${++sourceReads}`;
      },
    };
    await expect(connection.run(unknown, [])).rejects.toThrow('Command timed out');
    reply(Object.assign(new Error('NOSCRIPT No matching script'), { name: 'ReplyError' }));
    await connection.ended;
    expect(sourceReads).toBe(0);
  });
});

it("does not send the master's password to a Sentinel that has not asked for one", async () => {
  const requests: string[] = [];
  const sentinel = createServer((socket) =>
    socket.once('data', (request) => {
      requests.push(String(request));
      socket.destroy();
    }),
  ).listen(0, '127.0.0.1');
  await once(sentinel, 'listening');
  const target = parseRedisUrl(`redis+sentinel://:master-secret@127.0.0.1:${(sentinel.address() as AddressInfo).port}/jobs`);
  const connector = new Connector({ target, key: KEY, name: 'test', timeoutMs: 30_000 });
  try {
    while (requests.length < 3) await expect(connector.connect(new AbortController().signal)).rejects.toThrow('behind the Sentinels');
  } finally {
    sentinel.close();
  }
  expect(requests.join()).not.toContain('master-secret');
});

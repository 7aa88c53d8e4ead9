import { inspect } from 'node:util';
import { jest } from '@jest/globals';
import { Redis } from 'ioredis';
import { RedisServer } from '../redis-server.fixture.js';
import { Connection } from './connection.js';
import { Connector } from './connector.js';
import { parseRedisUrl } from './redis-url.js';

const SECRET = 'correct-horse';
const KEY = '{orchd}:fmt';

function connect(url: string) {
  return new Connector({ target: parseRedisUrl(url), key: KEY, name: 'test', timeoutMs: 30_000 }).connect(new AbortController().signal);
}

async function expectOnlyReason(call: Promise<unknown>, reason: string): Promise<void> {
  await expect(call).rejects.toThrow(reason);
  expect(inspect(await call.catch((error: unknown) => error), { depth: null, showHidden: true })).not.toContain(SECRET);
}

/** Defines the tests that each supported version of ioredis must pass. */
export function describeErrorSecrets(): void {
  describe('errors and traces have none of the arguments', () => {
    let server: RedisServer;
    let withoutAuth: RedisServer;
    let sentinel: RedisServer;
    const at = ({ port }: RedisServer): string => `127.0.0.1:${port}`;

    beforeAll(async () => {
      server = await RedisServer.start('--user', 'default', 'on', 'nopass', '~*', 'resetchannels', '+@all');
      withoutAuth = await RedisServer.start('--rename-command', 'auth', '');
      sentinel = await RedisServer.startSentinel(`sentinel monitor jobs 127.0.0.1 ${server.port} 1`);
    });

    afterAll(() => Promise.all([server, withoutAuth, sentinel].map((each) => each.stop())));

    it.each([
      ['a server', () => `redis://app:${SECRET}@${at(server)}`, 'WRONGPASS'],
      ['a server that quotes the command', () => `redis://app:${SECRET}@${at(withoutAuth)}`, "unknown command 'auth'"],
      ['several nodes', () => `redis://app:${SECRET}@${at(withoutAuth)},${at(server)}`, 'WRONGPASS'],
      ['a master behind a Sentinel', () => `redis+sentinel://app:${SECRET}@${at(sentinel)}/jobs`, 'WRONGPASS'],
      [
        'a Sentinel that quotes the command',
        () => `redis+sentinel://${at(withoutAuth)}/jobs?sentinelPassword=${SECRET}`,
        'unknown command',
      ],
    ])('if the login is rejected by %s', (_, url, reason) => expectOnlyReason(connect(url()), reason));

    it('if the password is wrong, and selecting the database therefore fails too', async () => {
      const locked = await RedisServer.start();
      try {
        await locked.do('config', 'set', 'requirepass', 'other');
        await expectOnlyReason(connect(`redis://:${SECRET}@${at(locked)}/6`), 'WRONGPASS');
      } finally {
        await locked.stop();
      }
    });

    it('if a tracer wraps sendCommand, as OpenTelemetry does', async () => {
      for (const each of [server, sentinel]) await each.do('acl', 'setuser', 'traced', 'on', `>${SECRET}`, '~*', '&*', '+@all');
      const script = 'return ARGV[1]';
      const sha = (await server.do('script', 'load', script)) as string;
      const traced: string[] = [];
      const send = Reflect.get(Redis.prototype, 'sendCommand');
      const tracer = jest.spyOn(Redis.prototype, 'sendCommand').mockImplementation(function (this: Redis, command, stream) {
        traced.push(command.name, ...command.args.map(String));
        return send.call(this, command, stream);
      });
      const url = `redis+sentinel://traced:${SECRET}@${at(sentinel)}/jobs?sentinelUsername=traced&sentinelPassword=${SECRET}`;
      const connection = new Connection(await connect(url), KEY);
      try {
        expect(await connection.call('eval', script, '0', SECRET)).toBe(SECRET);
        expect(await connection.call('evalsha', sha, '0', SECRET)).toBe(SECRET);
        await connection.call('publish', 'channel', SECRET);
      } finally {
        tracer.mockRestore();
        connection.drop();
      }
      expect(traced).toEqual(expect.arrayContaining(['auth', 'eval', 'evalsha', 'publish']));
      expect(traced).not.toContain(SECRET);
    });

    it.each([
      ['publish', 'NOPERM'],
      ['subscribe', 'NOPERM'],
      ['missing', "unknown command 'missing'"],
    ])('if the command %s is rejected', async (command, reason) => {
      const connection = new Connection(await connect(server.url), KEY);
      await expectOnlyReason(connection.call(command, 'channel', SECRET), reason).finally(() => connection.drop());
    });
  });
}

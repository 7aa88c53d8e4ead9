import { inspect } from 'node:util';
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
  describe('an error has the reason, but none of the arguments', () => {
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

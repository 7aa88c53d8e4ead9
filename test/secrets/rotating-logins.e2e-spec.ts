import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { execFile, execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect, promisify } from 'node:util';
import { createQueue, hasCode, type CreateQueueOptions, type Queue } from 'orchd';
import { describePostgres } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { command, describeWith, eventually, ServiceFixture } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { startPostgres, startRedis, type Login, type LoginServer } from './login-servers.js';

const queues: Queue[] = [];
const logged: string[] = [];
const keep = (line: string) => logged.push(line);
let server: LoginServer;
let users = 0;

afterEach(async () => {
  await Promise.all(queues.splice(0).map((queue) => queue.close()));
  delete process.env.ORCHD_REDIS_URL_FILE;
  delete process.env.ORCHD_POSTGRES_URL_FILE;
  expect(logged.splice(0).join()).not.toContain('sesame');
});
// The fixture's hook deletes the data directories, so it must be defined after the one that closes the queues.
const fixture = new ServiceFixture();

async function newLogin(): Promise<Login> {
  const login = { user: `user_${++users}`, password: `sesame/@:%2F${users}` };
  await server.create(login);
  return login;
}

async function open(options: CreateQueueOptions): Promise<Queue> {
  const log = { debug: keep, warn: keep, error: keep };
  const queue = await createQueue({ storage: server.storage, outageWaitMs: 120_000, log, ...options });
  queues.push(queue);
  return queue;
}

const withFunction = (credentials: () => unknown): CreateQueueOptions => ({
  [`${server.storage}Url`]: server.url(),
  credentials: credentials as never,
});

function urlFile(login: Login): string {
  const file = join(fixture.folder(), 'url');
  writeFileSync(file, `${server.url(login)}\n`);
  return (process.env[`ORCHD_${server.storage.toUpperCase()}_URL_FILE`] = file);
}

const switches = () => logged.filter((line) => line.includes('switched to the new login'));
const untilLogged = (text: RegExp) => eventually(String(text), () => logged.some((line) => text.test(line)));

function describeRotations(name: string, start: () => Promise<LoginServer>, rotations: number, more?: () => void): void {
  describe(name, () => {
    beforeAll(async () => {
      server = await start();
    });
    afterAll(() => server.stop());

    it.each(['function', 'file'])(`runs each job once while the user in a %s is replaced ${rotations} times`, async (source) => {
      let login = await newLogin();
      const file = urlFile(login);
      const [ran, ids, failures]: [string[], string[], unknown[]] = [[], [], []];
      const queue = await open({ ...(source === 'function' && withFunction(() => login)), handlers: { mail: ({ id }) => ran.push(id) } });
      let isRotating = true;
      // Redis closes a dropped user's connections. The manual says to repeat a request that was already sent.
      const enqueue = (dedupeKey: string): Promise<unknown> =>
        queue.enqueue({ type: 'mail', dedupeKey }).then(
          ({ id }) => ids.push(id),
          (error: unknown) => (server.storage === 'redis' && hasCode(error, 'outcome_unknown') ? enqueue(dedupeKey) : failures.push(error)),
        );
      const producers = Array.from({ length: 4 }, async () => {
        while (isRotating) await enqueue(randomUUID());
      });
      try {
        for (let n = 0; n < rotations; n++) {
          const { user } = login;
          login = await newLogin();
          writeFileSync(file, server.url(login));
          await server.drop(user);
          const before = ids.length;
          await eventually('more jobs', () => ids.length > before + 20);
        }
      } finally {
        isRotating = false;
      }
      await Promise.all(producers);
      await queue.untilEmpty();
      expect(failures).toEqual([]);
      expect(ran.sort()).toEqual(ids.sort());
      expect(switches()).toHaveLength(source === 'file' ? rotations : 0);
    });

    it('lets a call wait if the user is dropped before the next one is available', async () => {
      let login = await newLogin();
      const credentials = jest.fn(() => login);
      const queue = await open(withFunction(credentials));
      await server.drop(login.user);
      credentials.mockClear();
      const reading = queue.get('any');
      await eventually('several attempts', () => credentials.mock.calls.length > 3);
      const enqueueing = queue.enqueue({ type: 'later', queue: 'idle' });
      login = await newLogin();
      expect([await reading, await enqueueing]).toMatchObject([null, { created: true }]);
    });

    more?.();
  });
}

function onBothServers(): void {
  it("follows a new password with the manual's example", async () => {
    let login = await newLogin();
    const page = new Guide('storages/logins.md').section('Getting the login from a function');
    const location = { storage: server.storage, postgresUrl: undefined, [`${server.storage}Url`]: server.url() };
    const orchd = { createQueue: (options: CreateQueueOptions) => open({ ...options, ...location }) };
    const { queue } = await page.block<{ queue: Queue }>(0, { orchd }, { cachedLogin: () => Promise.resolve(login) });
    await server.setPassword((login = { ...login, password: 'sesame two' }));
    expect(await queue.get('any')).toBeNull();
  });

  it.each<[string, () => unknown, RegExp]>([
    ['throws', () => Promise.reject(new Error('authentication failed in Vault')), /credentials: the function failed: .* Vault/],
    ['returns nonsense', () => 'sesame', /credentials: must return/],
  ])('waits while the function %s', async (_, fault, reason) => {
    const login = await newLogin();
    const credentials = jest.fn<() => unknown>(() => login);
    const queue = await open(withFunction(credentials));
    credentials.mockImplementation(fault);
    await server.setPassword(login);
    const reading = queue.get('any');
    await eventually('the reason', () => reason.test(queue.internals.storage.health().reason ?? ''));
    await untilLogged(reason);
    credentials.mockReturnValue(login);
    expect(await reading).toBeNull();
  });

  it.each(
    [{ password: 'sesame' }, () => 'sesame', () => ({ username: 'app', password: 'sesame' }), () => ({ token: 'sesame' })].map((each) => ({
      each,
    })),
  )('rejects invalid credentials at the start, without the secret: %#', async ({ each }) => {
    const error = await open(withFunction(each as never)).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'invalid_argument', field: 'credentials' });
    expect(inspect(error)).not.toContain('sesame');
  });

  it('keeps its login while the file is early or missing, and never takes the login of another server', async () => {
    const [login, other] = [await newLogin(), await newLogin()];
    const file = urlFile(login);
    const queue = await open({});
    for (const change of [() => writeFileSync(file, server.url(other)), () => rmSync(file)]) {
      change();
      await server.setPassword(login);
      expect(await queue.get('any')).toBeNull();
    }
    writeFileSync(file, server.url(other).replace('127.0.0.1', 'localhost'));
    await server.drop(login.user);
    const reading = queue.get('any');
    await eventually('the rejection', () => /WRONGPASS|authentication failed/.test(queue.internals.storage.health().reason ?? ''));
    await server.create(login);
    expect([await reading, switches()]).toEqual([null, []]);
    expect(logged.filter((line) => line.includes('another server or database'))).toHaveLength(1);
  });

  it('starts the service with a URL from a named pipe, which can be read only once', async () => {
    const pipe = join(fixture.folder(), 'url');
    execFileSync('mkfifo', [pipe]);
    const env = { [`ORCHD_${server.storage.toUpperCase()}_URL_FILE`]: pipe };
    const service = fixture.launchBare({ flags: ['--port', '0', '--storage', server.storage], env });
    await writeFile(pipe, server.url(await newLogin()));
    await service.ready();
    expect(await service.call('GET', '/stats')).toMatchObject({ status: 200, body: { storage: { kind: server.storage } } });
  });

  it('looks for stranded jobs with the login in their own URL', async () => {
    const location = { [`${server.storage}Url`]: server.url(await newLogin()) };
    await (await open(location)).enqueue({ type: 'later', queue: 'idle' });
    const credentials = jest.fn(() => ({ password: 'sesame' }));
    await open({ ...location, storage: 'wal', dataDir: fixture.folder(), credentials });
    await untilLogged(/unfinished jobs/);
    expect(credentials).not.toHaveBeenCalled();
  });
}

function onRedis(): void {
  onBothServers();

  it("renews a token with the manual's example for Azure", async () => {
    const { user, password } = await newLogin();
    const getToken = jest.fn(() => Promise.resolve({ token: password, expiresOnTimestamp: Date.now() + 400 }));
    const orchd = { createQueue: (options: CreateQueueOptions) => open({ ...options, redisUrl: server.url() }) };
    await new Guide('storages/logins.md').section('Tokens that expire').block(0, { orchd }, { azure: { getToken }, objectId: user });
    getToken.mockImplementation(() => Promise.resolve({ token: 'sesame, but wrong', expiresOnTimestamp: Date.now() + 400 }));
    await untilLogged(/cannot renew the login to Redis.*WRONGPASS/);
  });

  it('lets a producer exit while its token has not expired', async () => {
    const login = JSON.stringify({ ...(await newLogin()), expiresAt: Date.now() + 86_400_000 });
    const program = `
      import { createQueue } from 'orchd';
      const queue = await createQueue({ storage: 'redis', redisUrl: '${server.url()}', credentials: () => (${login}) });
      console.log((await queue.enqueue({ type: 'later', queue: 'idle' })).created);`;
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { timeout: 50_000 });
    expect(stdout).toContain('true');
  });
}

function onPostgres(): void {
  const sql = (text: string) => (server as Awaited<ReturnType<typeof startPostgres>>).do(text);
  onBothServers();

  it('reports a missing privilege at once, and switches if the file has another user', async () => {
    const login = await newLogin();
    const file = urlFile(login);
    const queue = await open({});
    await sql(`REVOKE jobs FROM ${login.user}`);
    await expect(queue.get('any')).rejects.toThrow('permission denied');
    writeFileSync(file, server.url(await newLogin()));
    expect(await queue.get('any')).toBeNull();
  });

  it('waits only for a login that can change and has worked', async () => {
    const login = await newLogin();
    let { password } = login;
    const postgresUrl = server.url(login);
    const [fixed, rotating] = [await open({ postgresUrl }), await open({ postgresUrl, postgresPassword: () => password })];
    await server.setPassword({ ...login, password: 'next' });
    const reading = rotating.get('any');
    await expect(fixed.get('any')).rejects.toThrow('authentication failed');
    await expect(open(withFunction(() => login))).rejects.toThrow('authentication failed');
    password = 'next';
    expect(await reading).toBeNull();
  });

  it('ignores expiresAt', async () => {
    const login = await newLogin();
    const queue = await open(withFunction(() => ({ ...login, expiresAt: 1 })));
    expect(await queue.get('any')).toBeNull();
    expect(logged.join()).not.toContain('expiresAt');
  });

  it('calls the function again if it hangs', async () => {
    const login = await newLogin();
    await open(withFunction(jest.fn<() => unknown>(() => login).mockReturnValueOnce(new Promise(() => undefined))));
    expect(logged.join()).toContain('did not return in time');
  });
}

describeWith([REDIS], 'a rotating login', () => {
  describeRotations('on Redis', () => startRedis('single'), 10, onRedis);
  describeRotations('behind a Sentinel', () => startRedis('sentinel'), 2);
  describeRotations('on a Cluster', () => startRedis('cluster'), 2);
});

describePostgres('a rotating login', () => {
  describeRotations('on PostgreSQL', () => startPostgres(false), 10, onPostgres);
  describeWith([command('pgbouncer')], 'with a pooler', () => describeRotations('behind PgBouncer', () => startPostgres(true), 2));
});

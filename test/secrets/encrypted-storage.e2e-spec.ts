// Plants a different secret wherever an application's data can go, and searches everything that a storage receives, keeps and exports.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createQueue, type StorageSettings } from 'orchd';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { READABLE_RECORDS } from '../../libs/storage/src/encryption/shared-methods.js';
import { CALLS } from '../../libs/storage/src/remote-protocol/protocol.js';
import { describeWith, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { handlersOf, Secrets, SILENT, useHttp, useLibrary } from './application-data.js';

jest.setTimeout(300_000);

const KEY = randomBytes(32).toString('base64');
/** A storage searches by these values. Finding them also shows that a search has looked at the right bytes. */
const READABLE = ['dedupe key', 'group key', 'key of a signal', 'metadata', 'name of a step', 'unique key'];
/** The write-ahead log does not store broadcasts. */
const ONLY_BROADCAST = ['live message', 'new channel'];

const orchd = new ServiceFixture();

/** An empty storage. */
interface Site {
  readonly settings: StorageSettings;
  /** The same settings for the service and for `orchd migrate`. */
  readonly env: NodeJS.ProcessEnv;
  readonly address: string;
  /** Returns the files of a write-ahead log, or the traffic to and from a server. */
  readonly received: () => string;
}

const filesIn = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
const contentOf = (folder: string): string =>
  filesIn(folder)
    .map((file) => readFileSync(file, 'latin1'))
    .join();

function walSite(dataDir = orchd.folder()): Site {
  return {
    settings: { storage: 'wal', dataDir, shareDataDir: true, walSegmentBytes: 2 ** 20 },
    env: { ORCHD_STORAGE: 'wal', ORCHD_DATA_DIR: dataDir, ORCHD_SHARE_DATA_DIR: 'on', ORCHD_WAL_SEGMENT_BYTES: '1mb' },
    address: `wal:${dataDir}`,
    received: () => contentOf(dataDir),
  };
}

/** Runs a command without keys, and resolves with its output. */
async function command(flags: string[], env?: NodeJS.ProcessEnv): Promise<string> {
  const process = orchd.launchBare({ flags, env });
  const { code } = await process.exited;
  if (code !== 0) throw new Error(`orchd ${flags[0]} exited with ${code}: ${process.stderr}`);
  return process.stdout + process.stderr;
}

async function plant({ settings, env }: Site, encryptionKeys: string[]): Promise<Secrets> {
  const secrets = new Secrets();
  const options = { ...settings, encryptionKeys, log: SILENT, handlers: handlersOf(secrets, orchd.folder()) };
  const worker = await createQueue(options);
  // A listener makes the storage write death notices.
  worker.on('dead', () => undefined);
  const producer = await createQueue({ ...options, workers: 0 });
  try {
    const flags = ['--port', '0', '--role', 'api', '--remote-types', 'http.job,idle'];
    const service = await orchd.launchBare({ flags, env: { ...env, ORCHD_ENCRYPTION_KEYS: encryptionKeys[0] } }).ready();
    await useLibrary(producer, service, secrets);
    await useHttp(service, secrets);
    await service.stop();
  } finally {
    await producer.close();
    await worker.close();
  }
  return secrets;
}

async function expectUsableCopy({ settings, received }: Site, secrets: Secrets): Promise<void> {
  expect(secrets.foundIn(received())).toEqual(READABLE);
  const queue = await createQueue({ ...settings, encryptionKeys: [KEY], log: SILENT });
  const job = await queue.get('report').finally(() => queue.close());
  expect(job).toMatchObject({ payload: secrets.at('payload'), result: secrets.at('result'), log: [secrets.at('log line')] });
}

async function expectEncryptedMove(from: Site, to: Site, secrets: Secrets): Promise<void> {
  const output = await command(['migrate', '--from', from.address, '--to', to.address], { ...from.env, ...to.env });
  expect(secrets.foundIn(output + from.received())).toEqual(READABLE);
  await expectUsableCopy(to, secrets);
}

describePostgres('a storage', () => {
  describeWith([REDIS], 'with planted secrets', () => {
    const redis = new RedisFixture('--rdbcompression', 'no');
    const proxies: TcpProxy[] = [];
    let postgres: PostgresServer;
    beforeAll(async () => {
      postgres = await PostgresServer.start('fsync=off');
    });
    afterAll(async () => {
      await Promise.all(proxies.map((proxy) => proxy.close()));
      await postgres.stop();
    });

    async function serverSite(storage: 'redis' | 'postgres'): Promise<Site> {
      const proxy = await TcpProxy.before((storage === 'redis' ? redis.server : postgres).port);
      const name = `site_${proxies.push(proxy)}`;
      // A secret can span two chunks of a stream.
      const streams: Record<string, string> = {};
      proxy.hold(({ connection, kind, text }) => {
        streams[kind + connection] = (streams[kind + connection] ?? '') + text;
        return false;
      });
      const common = { address: `${storage}:`, received: () => Object.values(streams).join() };
      if (storage === 'redis') {
        const env = { ORCHD_STORAGE: storage, ORCHD_REDIS_URL: proxy.url, ORCHD_REDIS_PREFIX: name };
        return { ...common, env, settings: { storage, redisUrl: proxy.url, redisPrefix: name } };
      }
      const postgresUrl = `postgres://postgres@127.0.0.1:${proxy.port}/postgres`;
      const env = { ORCHD_STORAGE: storage, ORCHD_POSTGRES_URL: postgresUrl, ORCHD_POSTGRES_SCHEMA: name };
      return { ...common, env, settings: { storage, postgresUrl, postgresSchema: name } };
    }

    it.each(['wal', 'redis', 'postgres'] as const)('shows every secret on %s without keys', async (storage) => {
      const site = storage === 'wal' ? walSite() : await serverSite(storage);
      const secrets = await plant(site, []);
      const stored = secrets.locations.filter((location) => storage !== 'wal' || !ONLY_BROADCAST.includes(location));
      expect(secrets.foundIn(site.received())).toEqual(stored);
    });

    it('hides them in the write-ahead log, its dump, a backup, a salvaged log and a move to PostgreSQL', async () => {
      const [dataDir, backup, salvaged] = [orchd.folder(), orchd.folder(), orchd.folder()];
      const site = walSite(dataDir);
      const secrets = await plant(site, [KEY]);
      expect(secrets.foundIn(site.received())).toEqual(READABLE);
      expect(secrets.foundIn(await command(['wal', 'dump', dataDir]))).toEqual(READABLE);

      await command(['backup', dataDir, '--to', backup]);
      await expectUsableCopy(walSite(backup), secrets);

      for (const file of filesIn(backup)) writeFileSync(file, readFileSync(file, 'latin1').replace('crashing', 'damaged!'), 'latin1');
      const report = await command(['wal', 'salvage', backup, '--to', salvaged]);
      expect(report).toMatch(/damaged/);
      expect(READABLE).toEqual(expect.arrayContaining(secrets.foundIn(report)));
      await expectUsableCopy(walSite(salvaged), secrets);

      await expectEncryptedMove(site, await serverSite('postgres'), secrets);
    });

    it('hides them in the traffic of Redis, its snapshot and a move to the write-ahead log', async () => {
      const site = await serverSite('redis');
      const secrets = await plant(site, [KEY]);
      expect(secrets.foundIn(site.received())).toEqual(READABLE);
      await redis.server.do('SAVE');
      expect(secrets.foundIn(contentOf(redis.server.dir))).toEqual(READABLE);
      await expectEncryptedMove(site, walSite(), secrets);
    });

    it('hides them in the traffic of PostgreSQL, its dump and a move to Redis', async () => {
      const site = await serverSite('postgres');
      const secrets = await plant(site, [KEY]);
      expect(secrets.foundIn(site.received())).toEqual(READABLE);
      expect(secrets.foundIn(await postgres.dump())).toEqual(READABLE);
      await expectEncryptedMove(site, await serverSite('redis'), secrets);
    });
  });
});

// Before you extend one of these lists, make sure that the entry cannot carry application data, and update the guide to encryption.
it('leaves only the listed kinds of records readable', () => {
  expect([...READABLE_RECORDS].sort()).toEqual([
    'cancelled-run',
    'encryption-key',
    'global-retention',
    'paused-schedule',
    'process-orders',
    'queue-retention',
    'queue-settings',
    'wait-change',
  ]);
});

it('wraps every method of the contract that is not listed as free of application data', async () => {
  const queue = await createQueue({ storage: 'memory', encryptionKeys: [KEY], log: SILENT });
  // A new method does not compile until it is in CALLS.
  const unwrapped = Object.keys(CALLS).filter((name) => !Object.hasOwn(queue.internals.storage, name));
  await queue.close();
  expect(unwrapped.sort()).toEqual(
    [
      ...['release', 'requeue', 'reap', 'refund', 'readyDueJobs', 'deleteJob', 'prune', 'bareJobs', 'wallTime'],
      ...['counts', 'queues', 'queueStates', 'backlog', 'pendingJobs', 'groups'],
      ...['pause', 'resume', 'isPaused', 'pauseGroup', 'resumeGroup', 'overrideGroup'],
    ].sort(),
  );
});

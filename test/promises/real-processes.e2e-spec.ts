import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { setTimeout } from 'node:timers/promises';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { commitSeed, describeWith, freePort, repeatsOfTier, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { KINDS } from './jobs.js';
import { startRealFleet, type Site } from './real-fleet.js';
import { Audit, playRound } from './round.js';

const ROUNDS = Number(process.env.ORCHD_PROMISE_ROUNDS ?? 1);
/** The timing of real processes varies, so a test adds rounds until the promises about work and order have applied. */
const EXTRA_ROUNDS = 4;
const REQUIRED =
  /saved step|caught failure|undoes|same winner|invalid signal|saved cursor|sleep lasts|parent continues|group|Debounced|last edit|atMostOnce|own job|untilEmpty|onCancel/;

const fixture = new ServiceFixture();

function itKeepsPromises(title: string, prepare: (round: number) => Promise<Site> | Site): void {
  async function test(): Promise<void> {
    const audit = new Audit();
    const missing = (): string[] => audit.rarerThan(1).filter((promise) => REQUIRED.test(promise));
    for (let round = 0; round < ROUNDS + (missing().length > 0 ? EXTRA_ROUNDS : 0); round++) {
      const [seed, site] = [commitSeed() + round, await prepare(round)];
      audit.check(seed, await playRound(seed, (random) => startRealFleet(site, fixture.folder(), random)));
      audit.assertKept();
    }
    expect(missing()).toEqual([]);
  }
  it(`keeps every promise ${title}`, test, (ROUNDS + 1) * 300_000);
}

const storages = repeatsOfTier(['wal', 'remote', 'redis', 'postgres']);

if (storages.includes('wal'))
  itKeepsPromises('on a shared directory', () => ({
    settings: { storage: 'wal', dataDir: fixture.folder(), shareDataDir: true },
    keepsCallOrder: true,
  }));

if (storages.includes('remote'))
  itKeepsPromises('on a remote storage', async () => {
    const flags = ['--role', 'api', '--remote-types', Object.keys(KINDS).join()];
    const options = { storage: 'wal', dataDir: fixture.folder(), port: await freePort(), flags };
    let service = await fixture.start(options);
    async function killService(): Promise<void> {
      await service.kill();
      service = await fixture.start(options);
    }
    const proxy = await TcpProxy.before(service.port);
    return {
      settings: { storage: 'remote', remoteUrl: `http://127.0.0.1:${proxy.port}` },
      proxy,
      keepsCallOrder: true,
      disruptions: { killService },
      async stopServer(ms) {
        await service.freeze();
        await setTimeout(ms);
        service.signal('SIGCONT');
      },
    };
  });

if (storages.includes('redis'))
  describeWith([REDIS], 'Redis', () => {
    const redis = new RedisFixture();
    itKeepsPromises('on Redis', async (round) => {
      const proxy = await TcpProxy.before(redis.server.port);
      return { settings: { storage: 'redis', redisUrl: proxy.url, redisPrefix: `round-${round}` }, proxy };
    });
  });

if (storages.includes('postgres'))
  describePostgres('PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());

    const inTransactions: Site['inTransactions'] = async (...bodies) => {
      const client = new pg.Client(server.url());
      await client.connect();
      try {
        for (const body of bodies) {
          await client.query('BEGIN');
          await body(client);
          await client.query('COMMIT');
        }
      } finally {
        await client.end();
      }
    };

    itKeepsPromises('on PostgreSQL', async (round) => {
      const proxy = await TcpProxy.before(server.port);
      const postgresUrl = `postgres://postgres@127.0.0.1:${proxy.port}/postgres`;
      return { settings: { storage: 'postgres', postgresUrl, postgresSchema: `round_${round}` }, proxy, inTransactions };
    });
  });

import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { PgBouncer } from '../../libs/storage/src/adapters/postgres/connection/pgbouncer.fixture.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { byTier, command, describeWith, seeded, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS } from '../harness/redis.js';
import { SeededRandom } from '../harness/seeded-random.js';
import { Application } from './application.js';
import { blockedEventLoop, randomFaults, silentConnections, silentMigration, stalledServer, type Scene, type Site } from './scenarios.js';

jest.setTimeout(300_000);

const ROUNDS = byTier({ short: 1, full: 5 });
const DEADLINE_MS = 1500;
const outageWaitMs = 500;

type Scenario = (scene: Scene) => Promise<void>;

/** Runs a scenario in a new process, and then checks what must hold after any fault. */
async function play(scenario: Scenario, site: Site, name: string, random: SeededRandom, options: object): Promise<void> {
  const proxy = await TcpProxy.before(site.port);
  const settings: { redisOptions?: object } = site.settings(proxy.port);
  Object.assign(settings.redisOptions ?? settings, options);
  const app = new Application(name, settings);
  try {
    await scenario({ site, proxy, app, random });
    await app.until('the process is ready', () => app.insist<boolean>('isReady'));
    for (const { key } of app.ledger.with('acked')) expect(await app.get(key)).toMatchObject({ id: key });
    for (const { key } of app.ledger.with('refused')) expect(await app.get(key)).toBeNull();
    expect(await app.close()).toBe(0);
  } catch (cause) {
    throw new Error(`${(cause as Error).message}\n${app.history}`, { cause });
  } finally {
    await app.kill();
    await proxy.close();
    await site.stop?.();
  }
}

describePostgres('slow and silent servers', () => {
  describeWith([REDIS, command('pgbouncer')], 'an application', () => {
    const orchd = new ServiceFixture('file');
    let service: ServiceProcess;
    let postgres: PostgresServer;
    let pooler: PgBouncer;
    beforeAll(async () => {
      service = await orchd.start({ storage: 'memory', flags: ['--role', 'api', '--remote-types', 'work'] });
      postgres = await PostgresServer.start('fsync=off');
      pooler = await PgBouncer.start(postgres, 'transaction');
    });
    afterAll(async () => {
      await pooler.stop();
      await postgres.stop();
    });

    const postgresSite = (url: string, postgresSchema: string): Site => ({
      port: Number(new URL(url).port),
      settings: (port) => {
        const postgresUrl = `postgres://postgres@127.0.0.1:${port}/postgres?query_timeout=${DEADLINE_MS}&connect_timeout=2`;
        return { storage: 'postgres', postgresUrl, postgresSchema, outageWaitMs };
      },
      deadlineMs: 2000,
      startRequests: 12,
    });

    // The deadline of `remote` is not configurable, so its tests take longest and start first.
    const sites: Record<string, (name: string) => Site | Promise<Site>> = {
      remote: () => ({
        port: service.port,
        settings: (port) => ({ storage: 'remote', remoteUrl: `http://127.0.0.1:${port}`, outageWaitMs }),
        deadlineMs: 10_000,
        startRequests: 2,
      }),
      PostgreSQL: (name) => postgresSite(postgres.url(), name),
      PgBouncer: (name) => ({ ...postgresSite(pooler.url, name), isPooler: true }),
      Redis: async () => {
        // Each test has its own server, because another test would load the flushed scripts again.
        const server = await RedisServer.start();
        return {
          port: server.port,
          settings: (port) => ({ redisOptions: { url: `redis://127.0.0.1:${port}`, commandTimeoutMs: DEADLINE_MS, outageWaitMs } }),
          deadlineMs: DEADLINE_MS,
          startRequests: 6,
          flushScripts: () => server.do('SCRIPT', 'FLUSH'),
          stop: () => server.stop(),
        };
      },
    };

    let tests = 0;
    function itPlays(title: string, scenario: Scenario, kinds = Object.keys(sites), options = {}): void {
      for (const kind of kinds) {
        const number = ++tests;
        const name = `test_${number}`;
        it.concurrent(`${title} (${kind})`, () =>
          seeded(async ({ seed }) => play(scenario, await sites[kind]!(name), name, new SeededRandom(seed * 100 + number), options)),
        );
      }
    }

    for (let round = 1; round <= ROUNDS; round++) itPlays(`finishes its jobs after random faults, round ${round}`, randomFaults);
    itPlays('does not mistake a blocked event loop for an outage', blockedEventLoop);
    itPlays('is not ready while its server stalls, and its rejected calls never take effect', stalledServer);
    itPlays('replaces all idle connections after one was silent', silentConnections, ['PostgreSQL', 'PgBouncer']);
    itPlays('starts although a silent connection holds the lock on the schema', silentMigration, ['PostgreSQL']);
    itPlays('finishes resent jobs after random faults', randomFaults, ['PostgreSQL', 'PgBouncer', 'Redis'], { resendEnqueues: true });
  });
});

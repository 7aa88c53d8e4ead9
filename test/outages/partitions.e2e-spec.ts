import { afterAll, expect, jest } from '@jest/globals';
import { createQueue, type StorageSettings } from 'orchd';
import { createStorage, type StorageAdapter } from 'orchd/storage';
import pg from 'pg';
import { silentLog as log } from '../../libs/queue/src/logging/log.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeRedis, RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import { Guide } from '../harness/guide.js';
import { describeWith, eventually } from '../harness/index.js';
import { FAR, itInOwnNetwork, OWN_NETWORK } from './own-network.js';

jest.setTimeout(600_000);

const CLAIM = { queue: 'default', limit: 1, owner: 'worker', leaseMs: 30_000, waitMs: 0 };
const RATE = { jobs: 100, perMs: 1000 };
const closers: (() => Promise<unknown>)[] = [];
const far = (url: string) => url.replace('127.0.0.1', FAR);

afterAll(async () => {
  for (const close of closers.reverse()) await close();
});

async function started<T extends { stop(): Promise<void> }>(starting: Promise<T>): Promise<T> {
  const server = await starting;
  closers.push(() => server.stop());
  return server;
}

async function open(settings: StorageSettings): Promise<StorageAdapter> {
  const storage = await createStorage({ ...settings, outageWaitMs: 0, warn: () => undefined });
  await storage.open();
  closers.push(() => storage.close());
  return storage;
}

const startPostgres = () => started(PostgresServer.start('fsync=off', `listen_addresses=127.0.0.1,${FAR}`));
const sessions = async (server: PostgresServer, condition: string) =>
  (await server.do(`SELECT FROM pg_stat_activity WHERE ${condition}`)).length;

const manyJobs = (options = {}) =>
  Array.from({ length: 10_000 }, (_, i) => ({ id: String(i).padStart(60, 'x'), queue: 'other', type: 'job', payload: '1', ...options }));
const LARGE_REPLIES: Record<string, (storage: StorageAdapter) => Promise<unknown>> = {
  'a claim': (storage) => storage.claim(CLAIM),
  'a claim with a rate': (storage) => storage.claim({ ...CLAIM, rate: RATE }),
  'a cancellation': (storage) => storage.cancel('ready'),
  'a reap': (storage) => storage.reap(10),
  'an enqueue': (storage) => storage.enqueue(manyJobs()),
  'an enqueue into a group': (storage) => storage.enqueue(manyJobs({ group: { key: 'tenant', limit: 1 } })),
};

describeWith([OWN_NETWORK], 'When packets are dropped', () => {
  describePostgres('PostgreSQL', () => {
    itInOwnNetwork('frees all sessions of a lost worker, including its listener', async (network) => {
      const server = await startPostgres();
      const worker = await createQueue({ storage: 'postgres', postgresUrl: far(server.url()), log, handlers: { job: () => 1 } });
      await worker.enqueueAndWait({ type: 'job' });
      await eventually('the listener', () => sessions(server, `query LIKE 'LISTEN%'`));
      // Keepalives start only when the server has nothing left to send.
      await worker.workerPool!.finish();
      await eventually(
        'silence',
        async () => !(await sessions(server, `application_name = 'orchd' AND state_change > now() - interval '1 s'`)),
      );
      network.cut();
      closers.push(() => worker.close());
      expect(await sessions(server, `application_name = 'orchd'`)).toBeGreaterThan(1);
      await eventually('the sessions to close', async () => !(await sessions(server, `application_name = 'orchd'`)), 240_000);
    });

    for (const [name, call] of Object.entries(LARGE_REPLIES)) {
      itInOwnNetwork(`rolls back ${name} whose reply it cannot send`, async (network) => {
        const server = await startPostgres();
        const healthy = await open({ storage: 'postgres', postgresUrl: server.url() });
        const sized = (id: string, bytes: number) => ({ id, queue: 'default', type: 'job', payload: JSON.stringify('x'.repeat(bytes)) });
        // The reply of a reap is only large if a job dies and its payload is at most 1 MiB.
        await healthy.enqueue([{ ...sized('expired', 1_000_000), maxRequeues: 0 }, sized('ready', 8_000_000)]);
        await healthy.claim({ ...CLAIM, leaseMs: 1 });
        const lost = await open({ storage: 'postgres', postgresUrl: far(server.url()) });
        // The trigger holds the statement, after its request has arrived, until the network is cut.
        const admin = new pg.Client(server.url());
        await admin.connect();
        await admin.query(`SELECT pg_advisory_lock(1);
          CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0
            AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END';
          CREATE TRIGGER hold BEFORE INSERT OR UPDATE ON orchd.job FOR EACH ROW EXECUTE FUNCTION hold()`);
        const failure = call(lost).catch((error: unknown) => error);
        await eventually('the statement', () => sessions(server, `wait_event = 'advisory'`));
        network.cut();
        await admin.end();
        await eventually('the server to block', () => sessions(server, `wait_event = 'ClientWrite'`));
        await eventually('the rollback', async () => !(await sessions(server, `wait_event = 'ClientWrite'`)));
        const job = await eventually('a claim', async () => (await healthy.claim({ ...CLAIM, rate: RATE }))[0]);
        expect([job.id, job.starts, job.requeues]).toEqual(['ready', 1, 0]);
        expect(await healthy.reap(10)).toBe(1);
        expect((await healthy.get('expired'))!.requeues).toBe(1);
        expect(await failure).toHaveProperty('code');
      });
    }
  });

  describeRedis('Redis', () => {
    const FLAGS = ['--bind', '127.0.0.1', FAR, '--protected-mode', 'no', '--repl-diskless-sync-delay', '0'];
    const job = { queue: 'default', type: 'job', payload: '1' };

    itInOwnNetwork('still receives an enqueue that has failed with outcome_unknown', async (network) => {
      const { url } = await started(RedisServer.start(...FLAGS));
      const [healthy, lost] = [await open({ storage: 'redis', redisUrl: url }), await open({ storage: 'redis', redisUrl: far(url) })];
      await lost.enqueue([{ ...job, id: 'first' }]);
      network.cut();
      await expect(lost.enqueue([{ ...job, id: 'late' }])).rejects.toMatchObject({ code: 'outcome_unknown' });
      expect(await healthy.get('late')).toBeNull();
      network.heal();
      await eventually('the late write', () => healthy.get('late'));
    });

    itInOwnNetwork("rejects jobs on an isolated master that has the manual's setting", async (network) => {
      const master = await started(RedisServer.start(...FLAGS));
      await started(RedisServer.start('--replicaof', FAR, String(master.port)));
      await master.do('CONFIG', 'SET', ...new Guide('storages/redis.md').quote(/`(min-replicas-to-write \d+)`/).split(' '));
      const producer = await open({ storage: 'redis', redisUrl: master.url });
      const accepts = () => producer.enqueue([job]).then(Boolean, () => false);
      await eventually('the replica', accepts);
      network.cut();
      await eventually('a rejection', async () => !(await accepts()));
      await eventually('the probe', () => !producer.health().writable);
      network.heal();
      await eventually('the replica to return', accepts);
    });
  });
});

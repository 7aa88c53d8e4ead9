import { setTimeout } from 'node:timers/promises';
import { describePostgres, PostgresServer } from '../adapters/postgres/postgres-server.fixture.js';
import { PostgresStorageAdapter } from '../adapters/postgres/postgres.adapter.js';
import { describeRedis, RedisServer } from '../adapters/redis/redis-server.fixture.js';
import { RedisStorageAdapter } from '../adapters/redis/redis.adapter.js';
import { RemoteStorageAdapter } from '../adapters/remote/index.js';
import type { StorageAdapter } from '../contract/index.js';
import { broadcasts } from '../testing/chapters/broadcasts.js';
import { cancel } from '../testing/chapters/cancel.js';
import { children } from '../testing/chapters/children.js';
import { events } from '../testing/chapters/events.js';
import { extend } from '../testing/chapters/extend.js';
import { outcomes } from '../testing/chapters/outcomes.js';
import { records } from '../testing/chapters/records.js';
import { repeat } from '../testing/chapters/repeat.js';
import { steps } from '../testing/chapters/steps.js';
import { twoClients } from '../testing/chapters/two-clients.js';
import { unique } from '../testing/chapters/unique.js';
import type { StorageFixture } from '../testing/index.js';
import { caseTitle, runCase } from '../testing/kit-case.js';
import { repeatsOfTier } from '../testing/tier.fixture.js';
import { RemoteFixture } from './remote.fixture.js';
import { ServedStorage } from './served-storage.fixture.js';

/** The whole kit runs through the stream on a WAL. These chapters cover notifications, repeated calls and composed jobs. */
const CHAPTERS = [cancel, repeat, extend, events, twoClients, steps, children, outcomes, unique, records, broadcasts];

/** Only the service restarts or crashes here. The database keeps running. */
function serviceOn(connect: () => StorageAdapter): StorageFixture {
  let adapter = connect();
  const restart = async (): Promise<StorageAdapter> => {
    await adapter.close();
    adapter = connect();
    await adapter.open();
    return adapter;
  };
  return { adapter, advance: (ms) => setTimeout(ms), reopen: restart, crash: restart, dispose: () => adapter.close() };
}

/** @param connect Creates an adapter for the Redis prefix or PostgreSQL schema with this name. */
function describeServed(connect: (name: string) => StorageAdapter): void {
  let cases = 0;
  const create = (): Promise<StorageFixture> => {
    const name = `kit_${++cases}`;
    return RemoteFixture.create(serviceOn(() => connect(name)));
  };

  it('enqueues, claims and acknowledges once when the first response to each call is lost', async () => {
    const [storage, served] = [connect('lost_responses'), new ServedStorage()];
    await storage.open();
    await served.serve(storage);
    const client = new RemoteStorageAdapter({ url: served.url });
    const lost = new Set<string>();
    served.intercept = async (name, _args, run) => {
      const result = await run();
      if (!lost.has(name)) served.cut();
      lost.add(name);
      return result;
    };
    try {
      await client.open();
      const job = { queue: 'q', type: 't', payload: '1' };
      const outcomes = await client.enqueue([job, job]);
      expect(outcomes).toMatchObject([{ created: true }, { created: true }]);
      const [claimed] = await client.claim({ queue: 'q', limit: 1, owner: 'me', leaseMs: 600_000 });
      expect(claimed!.id).toBe(outcomes[0]!.id);
      await client.ack(claimed!);
      expect([...lost]).toEqual(['enqueue', 'claim', 'ack']);
      expect(await storage.counts()).toMatchObject({ done: 1, active: 0, ready: 1 });
    } finally {
      await client.close();
      await served.dispose();
      await storage.close();
    }
  });

  for (const chapter of CHAPTERS) {
    describe(chapter.title, () => {
      for (const kitCase of chapter.cases) {
        it(caseTitle(kitCase), async () => {
          await runCase(kitCase, { create });
        });
      }
    });
  }
}

const storages = repeatsOfTier(['redis', 'postgres']);

if (storages.includes('redis'))
  describeRedis('RemoteStorageAdapter on Redis', () => {
    let server: RedisServer;
    beforeAll(async () => {
      server = await RedisServer.start();
    });
    afterAll(() => server.stop());
    describeServed((prefix) => new RedisStorageAdapter({ url: server.url, prefix }));
  });

if (storages.includes('postgres'))
  describePostgres('RemoteStorageAdapter on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    describeServed((schema) => new PostgresStorageAdapter({ url: server.url(), schema }));
  });

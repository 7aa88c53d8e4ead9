// A burst blocks the event loop for so long that the process seems to have been suspended. That is not an outage, so no call is rejected.
import { expect, it, jest } from '@jest/globals';
import { createQueue, type StorageSettings } from 'orchd';
import { silentLog as log } from '../../libs/queue/src/logging/log.js';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { byTier, describeWith, repeatsOfTier, ServiceFixture } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

jest.setTimeout(300_000);

/** These exceed the number of calls that may wait in an outage of Redis, and of a remote storage. */
const JOBS = byTier({ short: 21_000, full: 101_000 });
const orchd = new ServiceFixture();

async function expectBurstToBeStored(settings: StorageSettings): Promise<void> {
  const queue = await createQueue({ ...settings, log });
  try {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100);
    const outcomes = await Promise.allSettled(Array.from({ length: JOBS }, (_, payload) => queue.enqueue({ type: 'mail', payload })));
    expect(outcomes.find(({ status }) => status === 'rejected')).toBeUndefined();
    expect((await queue.counts('default')).ready).toBe(JOBS);
  } finally {
    await queue.close();
  }
}

const storages = repeatsOfTier(['wal', 'remote', 'redis', 'postgres']);

if (storages.includes('wal'))
  it('the write-ahead log stores a burst', () => expectBurstToBeStored({ storage: 'wal', dataDir: orchd.folder() }));

if (storages.includes('remote'))
  it('a remote storage stores a burst', async () => {
    const { url } = await orchd.start({ flags: ['--role', 'api'] });
    await expectBurstToBeStored({ storage: 'remote', remoteUrl: url });
  });

if (storages.includes('redis'))
  describeWith([REDIS], 'Redis', () => {
    const redis = new RedisFixture();
    it('stores a burst', () => expectBurstToBeStored({ storage: 'redis', redisUrl: redis.server.url }));
  });

if (storages.includes('postgres'))
  describePostgres('PostgreSQL', () => {
    it('stores a burst', async () => {
      const server = await PostgresServer.start('fsync=off');
      await expectBurstToBeStored({ storage: 'postgres', postgresUrl: server.url() }).finally(() => server.stop());
    });
  });

import { afterAll, beforeAll, describe } from '@jest/globals';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith } from './index.js';
import { REDIS, RedisFixture } from './redis.js';
import type { ServiceOptions } from './service-fixture.js';

/** Defines the same tests for a service on each durable storage. `place` returns the options that select the storage. */
export function describeServices(define: (place: () => Pick<ServiceOptions, 'storage' | 'flags'>) => void): void {
  describe('a service on the WAL', () => define(() => ({ storage: 'wal' })));

  describeWith([REDIS], 'a service on Redis', () => {
    const redis = new RedisFixture();
    define(() => ({ storage: 'memory', flags: ['--storage', 'redis', ...redis.flagsFor('service')] }));
  });

  describePostgres('a service on PostgreSQL', () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.start('fsync=off');
    });
    afterAll(() => server.stop());
    define(() => ({ storage: 'postgres', flags: ['--postgres-url', server.url()] }));
  });
}

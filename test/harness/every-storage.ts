import { afterAll, beforeAll, describe } from '@jest/globals';
import type { StorageSettings } from 'orchd/storage';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { byTier, describeWith, repeatsOfTier } from './index.js';
import { REDIS, RedisFixture } from './redis.js';
import type { ServiceFixture, ServiceOptions } from './service-fixture.js';

/** Defines the same tests for a service on each durable storage. `place` returns the options that select the storage. */
export function describeServices(define: (place: () => Pick<ServiceOptions, 'storage' | 'flags'>) => void): void {
  describe('a service on the WAL', () => define(() => ({ storage: 'wal' })));
  describeSharedServices(define);
}

/** Like `describeServices`, but only for the storages that several services can share. */
export function describeSharedServices(define: Parameters<typeof describeServices>[0]): void {
  const storages = repeatsOfTier(['redis', 'postgres']);

  if (storages.includes('redis'))
    describeWith([REDIS], 'a service on Redis', () => {
      const redis = new RedisFixture();
      define(() => ({ storage: 'memory', flags: ['--storage', 'redis', ...redis.flagsFor('service')] }));
    });

  if (storages.includes('postgres'))
    describePostgres('a service on PostgreSQL', () => {
      let server: PostgresServer;
      beforeAll(async () => {
        server = await PostgresServer.start('fsync=off');
      });
      afterAll(() => server.stop());
      define(() => ({ storage: 'postgres', flags: ['--postgres-url', server.url()] }));
    });
}

/** Defines the same tests for a queue on each storage. `place` resolves with the settings of an empty one. `kind` lets a test select rows for the short tier. */
export function describeQueues(
  orchd: ServiceFixture,
  define: (place: () => StorageSettings | Promise<StorageSettings>, kind: string) => void,
): void {
  let count = 0;
  async function remote(...flags: string[]): Promise<StorageSettings> {
    const { url } = await orchd.start({ flags: ['--role', 'api', '--remote-types', 'order', ...flags] });
    return { storage: 'remote', remoteUrl: url };
  }

  const storages = [...repeatsOfTier(['memory', 'wal', 'shared']), ...repeatsOfTier(['remote', 'redis', 'postgres'])];

  if (storages.includes('memory')) describe('in memory', () => define(() => ({ storage: 'memory' }), 'local'));
  if (storages.includes('wal')) describe('on the WAL', () => define(() => ({ storage: 'wal', dataDir: orchd.folder() }), 'local'));
  if (storages.includes('shared'))
    describe('on a shared directory', () => define(() => ({ storage: 'wal', dataDir: orchd.folder(), shareDataDir: true }), 'local'));
  if (storages.includes('remote')) describe('on a remote service', () => define(() => remote(), 'remote'));

  if (storages.includes('redis'))
    describeWith([REDIS], 'on Redis', () => {
      const redis = new RedisFixture();
      define(() => ({ storage: 'redis', redisUrl: redis.server.url, redisPrefix: `test-${++count}` }), 'redis');
      if (byTier({ short: false, full: true }))
        describe('through a service', () => define(() => remote('--storage', 'redis', ...redis.flagsFor(`test-${++count}`)), 'remote'));
    });

  if (storages.includes('postgres'))
    describePostgres('on PostgreSQL', () => {
      let server: PostgresServer;
      beforeAll(async () => {
        server = await PostgresServer.start('fsync=off');
      });
      afterAll(() => server.stop());
      define(() => ({ storage: 'postgres', postgresUrl: server.url(), postgresSchema: `test_${++count}` }), 'postgres');
      const flags = (): string[] => ['--storage', 'postgres', '--postgres-url', server.url(), '--postgres-schema', `test_${++count}`];
      if (byTier({ short: false, full: true })) describe('through a service', () => define(() => remote(...flags()), 'remote'));
    });
}

import { jest } from '@jest/globals';
import { Redis } from 'ioredis';
import type { Clock, StorageAdapter } from '@orchd/storage/core';
import pg from 'pg';
import { MemoryStorageAdapter } from '../../libs/storage/src/adapters/memory/index.js';
import { PostgresStorageAdapter } from '../../libs/storage/src/adapters/postgres/index.js';
import { PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { RedisStorageAdapter } from '../../libs/storage/src/adapters/redis/index.js';
import { RedisServer } from '../../libs/storage/src/adapters/redis/redis-server.fixture.js';
import type { JobEntry } from '../../libs/storage/src/job-table/job-entry.js';
import { JobStore } from '../../libs/storage/src/job-table/job-store.js';
import { FILLER } from './site.js';

/** Counts the work of a storage in a unit that does not depend on the machine's speed. */
export interface Meter {
  create(namespace: string, clock: Clock): StorageAdapter;
  /** Must be called after jobs were added in bulk. */
  prepare?(storage: StorageAdapter): Promise<unknown>;
  /** Returns the total so far. */
  read(): number | Promise<number>;
  stop?(): Promise<void>;
}

/** Counts the jobs that are visited in the job table, which the WAL storage also uses. */
function memory(): Promise<Meter> {
  const watched = new WeakSet<JobEntry>();
  let visits = 0;
  let lastVisited: JobEntry | undefined;

  function watch(entry: JobEntry): void {
    watched.add(entry);
    for (const field of ['state', 'options', 'keys', 'detail', 'next', 'previous'] as const) {
      let value: unknown = entry[field];
      const get = (): unknown => {
        if (lastVisited !== entry) visits++;
        lastVisited = entry;
        return value;
      };
      Object.defineProperty(entry, field, { get, set: (next: unknown) => (value = next) });
    }
  }

  return Promise.resolve({
    create: (_, clock) => new MemoryStorageAdapter({ clock }),
    async prepare(storage) {
      // The adapter's store is private, but a lookup reveals it.
      const lookup = jest.spyOn(JobStore.prototype, 'get');
      await storage.get('any');
      for (const entry of (lookup.mock.contexts[0] as JobStore).all()) if (entry.payload === FILLER && !watched.has(entry)) watch(entry);
      lookup.mockRestore();
    },
    read: () => visits,
  });
}

/** Counts commands, including those in scripts. */
async function redis(): Promise<Meter> {
  const server = await RedisServer.start('--appendonly', 'no');
  const client = new Redis(server.url);
  return {
    create: (prefix, clock) => new RedisStorageAdapter({ url: server.url, prefix, clock }),
    read: async () => Number(/total_commands_processed:(\d+)/.exec(await client.info('stats'))![1]),
    async stop() {
      await client.quit();
      await server.stop();
    },
  };
}

/** Counts the buffers that statements access. */
async function postgres(): Promise<Meter> {
  const server = await PostgresServer.start('fsync=off', 'autovacuum=off', 'shared_preload_libraries=pg_stat_statements');
  const client = new pg.Client(server.url());
  await client.connect();
  await client.query('CREATE EXTENSION pg_stat_statements; CREATE EXTENSION pg_visibility');
  const buffers = 'SELECT sum(shared_blks_hit + shared_blks_read)::int AS total FROM pg_stat_statements(false)';
  return {
    create: (schema, clock) => new PostgresStorageAdapter({ url: server.url(), schema, clock }),
    async prepare() {
      await client.query('VACUUM ANALYZE');
      // A table in use has few pages that are marked as visible, and with them a scan of a whole index would look cheap.
      await client.query(`SELECT pg_truncate_visibility_map(oid) FROM pg_class WHERE relname = 'job'`);
    },
    read: async () => (await client.query<{ total: number }>(buffers)).rows[0]!.total,
    async stop() {
      await client.end();
      await server.stop();
    },
  };
}

export const METERS = { memory, redis, postgres };
export type StorageKind = keyof typeof METERS;

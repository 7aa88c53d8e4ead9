import { freshFolder } from './folders.mjs';
import { startPostgres, urlOf } from './postgres-server.mjs';
import { startRedis } from './redis-server.mjs';

export const STORAGES = ['write-ahead log', 'Redis', 'PostgreSQL'];

/** Starts the servers. `empty(storage)` deletes the data of the previous measurement, and returns the settings for the next. */
export async function startStorages(work) {
  const redis = await startRedis('always', freshFolder(work).folder);
  const postgres = await startPostgres(freshFolder(work).folder);
  let log = freshFolder(work);
  return {
    async empty(storage) {
      log.remove();
      log = freshFolder(work);
      await Promise.all([redis.empty(), postgres.empty()]);
      if (storage === 'Redis') return { storage: 'redis', redisUrl: `redis://127.0.0.1:${redis.port}` };
      if (storage === 'PostgreSQL') return { storage: 'postgres', postgresUrl: urlOf(postgres.port) };
      return { storage: 'wal', dataDir: log.folder };
    },
    stop: () => Promise.all([redis.stop(), postgres.stop()]),
  };
}

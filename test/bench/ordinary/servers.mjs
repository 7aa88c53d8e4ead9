// Each server has `allot`, which returns the settings of a storage that no other library uses, and `empty`, which deletes those storages.
import pg from 'pg';
import { freshFolder } from '../lib/folders.mjs';
import { startPostgres, urlOf } from '../lib/postgres-server.mjs';
import { startRedis } from '../lib/redis-server.mjs';

/** All libraries of a load are connected at once, and each has 32 more connections for the application's transactions. */
const MAX_CONNECTIONS = 300;

export const SERVERS = {
  directory(parent) {
    const folders = [];
    const empty = () => folders.splice(0).forEach(({ remove }) => remove());
    return {
      allot() {
        folders.push(freshFolder(parent));
        return { storage: 'wal', dataDir: folders.at(-1).folder };
      },
      empty,
      stop: empty,
    };
  },

  redis: (folder) => redisServer('everysec', folder),
  syncedRedis: (folder) => redisServer('always', folder),

  async postgres(folder, flags = []) {
    const { port, pid, stop } = await startPostgres(folder, ['-c', `max_connections=${MAX_CONNECTIONS}`, ...flags]);
    const admin = new pg.Client({ connectionString: urlOf(port) });
    await admin.connect();
    const databases = [];
    return {
      pid,
      admin,
      async allot() {
        const name = `bench_${databases.length}`;
        databases.push(name);
        await admin.query(`CREATE DATABASE ${name}`);
        return { storage: 'postgres', postgresUrl: new URL(name, urlOf(port)).href };
      },
      async empty() {
        // A plain drop waits for the connections that are closing. graphile-worker crashes its process if one of them is terminated.
        for (const name of databases.splice(0))
          await admin.query(`DROP DATABASE ${name}`).catch(() => admin.query(`DROP DATABASE ${name} WITH (FORCE)`));
      },
      stop: () => admin.end().then(stop),
    };
  },
};

async function redisServer(mode, folder) {
  const { port, redis, empty, stop } = await startRedis(mode, folder);
  // A rewrite that one library has caused would run during the turns of the others.
  await redis.config('SET', 'auto-aof-rewrite-percentage', '0');
  let prefixes = 0;
  return {
    allot: () => ({ storage: 'redis', redisUrl: `redis://127.0.0.1:${port}`, redisPrefix: `bench${++prefixes}` }),
    redis,
    empty,
    stop,
  };
}

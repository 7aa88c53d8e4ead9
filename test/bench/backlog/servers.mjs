import { freshFolder } from '../lib/folders.mjs';
import { startPostgres, urlOf } from '../lib/postgres-server.mjs';
import { startRedis } from '../lib/redis-server.mjs';

/** Calls `use` with the settings of an empty storage and with its server, and removes them afterwards. */
export async function withStorage(storage, work, use) {
  const { folder, remove } = freshFolder(work);
  if (storage === 'wal') return use({ storage, dataDir: folder }).finally(remove);
  const server = await (storage === 'redis' ? startRedis('none', folder) : startPostgres(folder));
  const location = storage === 'redis' ? { redisUrl: `redis://127.0.0.1:${server.port}` } : { postgresUrl: urlOf(server.port) };
  return use({ storage, ...location }, server).finally(() => server.stop().then(remove));
}

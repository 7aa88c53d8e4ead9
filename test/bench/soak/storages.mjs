import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { startPostgres, urlOf } from '../lib/postgres-server.mjs';
import { startRedis } from '../lib/redis-server.mjs';

const TABLE_BYTES = `SELECT sum(pg_total_relation_size(oid)) AS bytes FROM pg_class WHERE relkind = 'r' AND relnamespace = 'orchd'::regnamespace`;

/** Each function starts a storage in a directory, and resolves with its settings and a function that returns its size in bytes. */
export const STORAGES = {
  WAL: (dataDir) => ({
    settings: { storage: 'wal', dataDir },
    // With the default of 16 MiB, compaction would run only a few times.
    flags: ['--wal-segment-bytes', '1mb'],
    bytes: () =>
      readdirSync(dataDir, { recursive: true }).reduce(
        (sum, file) => sum + (statSync(join(dataDir, file), { throwIfNoEntry: false })?.size ?? 0),
        0,
      ),
    stop: () => undefined,
  }),
  async Redis(folder) {
    const { port, redis, stop } = await startRedis('always', folder);
    const bytes = async () => Number(/used_memory:(\d+)/.exec(await redis.info('memory'))[1]);
    return { settings: { storage: 'redis', redisUrl: `redis://127.0.0.1:${port}` }, flags: [], bytes, stop };
  },
  async PostgreSQL(folder) {
    const { port, stop } = await startPostgres(folder);
    const client = new pg.Client({ connectionString: urlOf(port) });
    await client.connect();
    const bytes = async () => Number((await client.query(TABLE_BYTES)).rows[0].bytes);
    return { settings: { storage: 'postgres', postgresUrl: urlOf(port) }, flags: [], bytes, stop: () => client.end().then(stop) };
  },
};

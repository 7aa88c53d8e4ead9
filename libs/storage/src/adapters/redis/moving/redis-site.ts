import { InvalidArgumentError } from '../../../contract/index.js';
import { MIGRATED_VERSIONS, parseMarker, type StorageSite } from '../../../moving/storage-site.js';
import { Connection } from '../connection/connection.js';
import { Connector } from '../connection/connector.js';
import { parseRedisUrl } from '../connection/redis-url.js';
import { isDenied } from '../connection/reply-errors.js';
import { NAMES } from '../lua/prelude.lua.js';
import { script } from '../lua/script.js';
import { commandTimeout, type RedisStorageOptions } from '../redis-options.js';
import { RedisStorageAdapter } from '../redis.adapter.js';
import { ALL_STREAMS } from '../repair/repair.lua.js';
import { KeyNames } from '../schema/key-names.js';

/**
 * Compares and sets the marker of a migration.
 *
 * - Arguments: the new and the expected marker as JSON, which is `null` for none.
 * - Reads and writes: `fmt`.
 * - Reply: 1, or 0 if the stored marker is not the expected one.
 */
const mark = script(
  'mark',
  'drain',
  [NAMES],
  `
if (redis.call('HGET', FORMAT, 'migrated') or 'null') ~= ARGV[2] then return 0 end
local version = redis.call('HGET', FORMAT, 'version') % ${MIGRATED_VERSIONS}
redis.call('HSET', FORMAT, 'migrated', ARGV[1], 'version', ARGV[1] == 'null' and version or version + ${MIGRATED_VERSIONS})
if ARGV[1] == 'null' then redis.call('HDEL', FORMAT, 'migrated') end
return 1
`,
);

/**
 * - Reads: the streams, `delayed` and `schedules`.
 * - Reply: the numbers of unfinished jobs and of schedules.
 */
const countWork = script(
  'count-work',
  'read',
  [NAMES, ALL_STREAMS],
  `
local jobs = redis.call('ZCARD', DELAYED)
for _, key in ipairs(streams()) do jobs = jobs + redis.call('XLEN', key) end
return { jobs, redis.call('HLEN', NS .. 'schedules') }
`,
);

/** Each call uses a connection of its own, and makes one attempt to connect. */
export function redisSite(options: RedisStorageOptions & { url: string; prefix: string }, signal: AbortSignal): StorageSite {
  const { url, prefix, ioredis, logins } = options;
  const [target, key] = [parseRedisUrl(url), new KeyNames(prefix).format];
  const connector = new Connector({ target, key, name: 'orchd-migrate', timeoutMs: commandTimeout(options), ioredis, logins });

  async function send<T>(command: (connection: Connection) => Promise<unknown>): Promise<T> {
    const connection = new Connection(await connector.connect(signal), key);
    try {
      return (await command(connection)) as T;
    } finally {
      connection.drop();
      await connection.ended;
    }
  }

  return {
    async marker() {
      const [version, marker] = await send<(string | null)[]>((redis) => redis.call('hmget', key, 'version', 'migrated'));
      if (version === null) throw new InvalidArgumentError('from', `Redis has no orchd data with the prefix ${prefix}`);
      return marker ? parseMarker(marker) : null;
    },
    mark: async (marker, expected) => (await send((redis) => redis.run(mark, [JSON.stringify(marker), JSON.stringify(expected)]))) === 1,
    countWork: () => send((redis) => redis.run(countWork, [])),
    async clients() {
      const list = await send<string>((redis) => redis.call('client', 'list')).catch((error: unknown) => {
        if (!isDenied(error)) throw error;
        options.warn?.('Redis denies CLIENT LIST, so make sure that no process still enqueues jobs in the source', {});
        return '';
      });
      const found = [...list.matchAll(/ addr=(\S+) .*? name=orchd:(\S+):\w+:commands .*? db=(\d+) /g)];
      return found.flatMap(([, address, used, db]) => (used === prefix && Number(db) === target.db ? [address!] : []));
    },
    source: () => new RedisStorageAdapter({ ...options, ignoresMarker: true }),
  };
}

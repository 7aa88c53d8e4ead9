import { accessOptions, pemOf } from './adapters/redis/connection/access.js'; // needs no Redis client
import { checkPostgresUrl, type SchemaMigration } from './adapters/postgres/postgres-options.js'; // needs no client either
import { parseRedisUrl } from './adapters/redis/connection/redis-url.js'; // nor does this
import { OrchdError, type StorageAdapter } from './contract/index.js';
import { upgradeAdapter } from './contract/older-adapters.js';
import { resolveLockWait, resolveStorageSettings, type PemSetting, type StorageSettings } from './storage.settings.js';

/**
 * Makes the adapter that the settings name, without opening it. Only this file knows all adapters; each is loaded when it is used, so that an
 * application on the log needs no client of a server.
 */
export async function createStorage(settings: StorageSettings = {}): Promise<StorageAdapter> {
  const { adapter, lockWaitMs, force, warn, onReplay, ...place } = settings;
  if (adapter !== undefined) return upgradeAdapter(adapter);
  const { storage, dataDir, fsync, walSegmentBytes, redisUrl, redisPrefix, postgresUrl, ...access } = resolveStorageSettings(place);
  switch (storage) {
    case 'memory': {
      const { MemoryStorageAdapter } = await import('./adapters/memory/index.js');
      return new MemoryStorageAdapter();
    }
    case 'wal': {
      const { WalStorageAdapter } = await import('./adapters/wal/index.js');
      return new WalStorageAdapter({
        dir: dataDir,
        fsync,
        segmentBytes: walSegmentBytes,
        lockWaitMs: resolveLockWait(lockWaitMs, 0),
        force,
        warn,
        onReplay,
      });
    }
    case 'redis': {
      const { RedisStorageAdapter } = await import('./adapters/redis/index.js').catch(needs('ioredis', storage));
      return new RedisStorageAdapter({ url: redisUrl, prefix: redisPrefix, ioredis: accessOptions(redisUrl, access), warn });
    }
    case 'postgres': {
      const { PostgresStorageAdapter } = await import('./adapters/postgres/index.js').catch(needs('pg', storage));
      return new PostgresStorageAdapter({ url: postgresUrl, warn });
    }
  }
}

/**
 * Makes or updates the schema that the storage `postgres` uses, and lets the role `grantTo` use it. For databases in which the user of the
 * application may change no tables; otherwise opening does the same.
 */
export async function migratePostgres(settings: Pick<StorageSettings, 'postgresUrl'> = {}, grantTo?: string): Promise<SchemaMigration> {
  const { postgresUrl } = resolveStorageSettings(settings);
  const { migrateSchema } = await import('./adapters/postgres/index.js').catch(needs('pg', 'postgres'));
  return migrateSchema({ url: checkPostgresUrl(postgresUrl), schema: 'orchd' }, grantTo);
}

/** Throws `invalid_argument` for a URL that the storage `redis` would refuse when it is made. The message never shows the password. */
export function assertRedisUrl(url: string): void {
  parseRedisUrl(url);
}

/** The same for the storage `postgres`. */
export function assertPostgresUrl(url: string): void {
  checkPostgresUrl(url);
}

/** Throws `invalid_argument` for what is neither PEM nor a file with it. */
export function assertRedisPem(setting: PemSetting, textOrFile: string): void {
  pemOf(setting, textOrFile);
}

/** The clients are optional peers: where one is not installed, the error says its name. */
function needs(client: string, storage: string): (cause: unknown) => never {
  return (cause) => {
    const isMissing =
      cause instanceof Error &&
      'code' in cause &&
      String(cause.code).endsWith('MODULE_NOT_FOUND') &&
      cause.message.split(/[' ]/).includes(client);
    if (!isMissing) throw cause;
    throw new OrchdError('storage_unavailable', `storage '${storage}' needs the package ${client}: npm install ${client}`, { cause });
  };
}

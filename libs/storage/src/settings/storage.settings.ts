import { InvalidArgumentError, type Clock, type StorageAdapter } from '../contract/index.js';
import { rephrased } from '../contract/errors.js';
import { checkFlag, checkInteger, refuseUnknownOptions } from '../contract/checks/value-checks.js';
import { NO_KEY } from '../encryption/ciphertext.js';
import { parseKeys } from '../encryption/key-list.js';
import type { Credentials, ExpiringCredentials } from '../login/login-source.js';
import {
  BadSetting,
  bareText,
  duration,
  durationOrForever,
  folder,
  integer,
  oneOf,
  onOff,
  shownText,
  size,
  withFlags,
  type SettingDefinition,
  type SettingParser,
} from './setting-text.js';
import { environmentName, readVariable } from './environment.js';

/** The built-in storages. */
export const STORAGE_KINDS = ['wal', 'redis', 'postgres', 'remote', 'memory'] as const;
export type StorageKind = (typeof STORAGE_KINDS)[number];
export const FSYNC_MODES = ['always', 'interval', 'never'] as const;
/** With `auto`, orchd derives the durability class from the server's settings. */
export const POSTGRES_DURABILITIES = ['auto', 'os', 'fsync', 'replicated'] as const;
export type PostgresDurability = (typeof POSTGRES_DURABILITIES)[number];

/** Redis TLS and Sentinel settings. A certificate or key is either PEM text or the path of a file, which is read for each new connection. */
export interface RedisAccess {
  /** Certificate authorities to trust instead of Node's. Variable: `ORCHD_REDIS_CA`. */
  readonly redisCa?: string;
  /** The client certificate. Variable: `ORCHD_REDIS_CERT`. */
  readonly redisCert?: string;
  /** The private key of the client certificate. Variable: `ORCHD_REDIS_KEY`. */
  readonly redisKey?: string;
  /** The name in the servers' certificates, if it differs from the host in the URL. Variable: `ORCHD_REDIS_TLS_NAME`. */
  readonly redisTlsName?: string;
  /** The user for the Sentinels. The URL holds the master's credentials. Variable: `ORCHD_REDIS_SENTINEL_USER`. */
  readonly redisSentinelUser?: string;
  /** The password for the Sentinels. Variable: `ORCHD_REDIS_SENTINEL_PASSWORD`. */
  readonly redisSentinelPassword?: string;
  /** Connects to the Sentinels over TLS. For the master, use `rediss+sentinel://`. Variable: `ORCHD_REDIS_SENTINEL_TLS`. */
  readonly redisSentinelTls?: boolean;
}

export type PemSetting = 'ORCHD_REDIS_CA' | 'ORCHD_REDIS_CERT' | 'ORCHD_REDIS_KEY' | 'ORCHD_REMOTE_CA';

/** Selects and configures a storage. An omitted setting is read from its environment variable, and otherwise takes its default. */
export interface StorageSettings extends RedisAccess {
  /** Where jobs are stored. Variable: `ORCHD_STORAGE`. Default: `wal`. */
  readonly storage?: StorageKind;
  /** The directory of the WAL. Variable: `ORCHD_DATA_DIR`. Default: `./data`. */
  readonly dataDir?: string;
  /**
   * Lets several processes on one machine use the same `dataDir`. One of them owns the WAL and serves the others, and another takes over when it
   * stops. All of them must set this. Variable: `ORCHD_SHARE_DATA_DIR`. Default: false.
   */
  readonly shareDataDir?: boolean;
  /** When the WAL is flushed to disk. Variable: `ORCHD_FSYNC`. Default: `always`. */
  readonly fsync?: (typeof FSYNC_MODES)[number];
  /** The size of one WAL file, from 64 KiB to 1 GiB. Variable: `ORCHD_WAL_SEGMENT_BYTES`, which also accepts `16mb`. Default: 16 MiB. */
  readonly walSegmentBytes?: number;
  /** The Redis server. Variable: `ORCHD_REDIS_URL` or `ORCHD_REDIS_URL_FILE`. Default: `redis://127.0.0.1:6379`. */
  readonly redisUrl?: string;
  /** The prefix of every Redis key. Variable: `ORCHD_REDIS_PREFIX`. Default: `orchd`. */
  readonly redisPrefix?: string;
  /** The PostgreSQL database. Variable: `ORCHD_POSTGRES_URL` or `ORCHD_POSTGRES_URL_FILE`. Default: `postgres://orchd@127.0.0.1`. */
  readonly postgresUrl?: string;
  /** The schema that holds the jobs. Processes share jobs if they use the same schema. Variable: `ORCHD_POSTGRES_SCHEMA`. Default: `orchd`. */
  readonly postgresSchema?: string;
  /**
   * The maximum number of connections that this process opens, at least 2. One of them listens for notifications.
   * Variable: `ORCHD_POSTGRES_CONNECTIONS`. Default: 13.
   */
  readonly postgresConnections?: number;
  /**
   * The durability class to report, for a hosted server whose settings do not show it. With `auto`, orchd derives it from those settings.
   * Variable: `ORCHD_POSTGRES_DURABILITY`. Default: `auto`.
   */
  readonly postgresDurability?: PostgresDurability;
  /** Overrides the password in the URL. A function is called for each new connection, which suits short-lived tokens. */
  readonly postgresPassword?: string | (() => string | Promise<string>);
  /**
   * Returns the login to Redis or PostgreSQL, which overrides the one in the URL. It is called for each attempt to connect, so it should cache
   * its result. If it throws or takes more than ten seconds, the storage behaves as in an outage. If the result has `expiresAt`, the
   * function is also called before that time, to renew the login of the open Redis connections.
   */
  readonly credentials?: () => Credentials | ExpiringCredentials | Promise<Credentials | ExpiringCredentials>;
  /** The orchd service that the `remote` storage uses. Variable: `ORCHD_REMOTE_URL`. Default: `http://127.0.0.1:8080`. */
  readonly remoteUrl?: string;
  /** One of that service's API tokens. Variable: `ORCHD_REMOTE_TOKEN` or `ORCHD_REMOTE_TOKEN_FILE`. */
  readonly remoteToken?: string;
  /** Certificate authorities to trust for an `https` URL instead of Node's, as PEM or the path of a file. Variable: `ORCHD_REMOTE_CA`. */
  readonly remoteCa?: string;
  /**
   * While the server of a `redis`, `postgres` or `remote` storage or of a shared directory is unreachable, calls wait for it until the outage is
   * this old. With 0, they fail at once. Variable: `ORCHD_OUTAGE_WAIT_MS`, which also accepts `30s`. Default: 15,000.
   */
  readonly outageWaitMs?: number;
  /**
   * On Redis and PostgreSQL, sends an enqueue again if an outage has interrupted it, instead of rejecting with `outcome_unknown`. A job that
   * is deleted between two sends then runs twice, even with `atMostOnce`, so combine `removeOnDone` and `removeOnDead` with a `dedupeKey`.
   * Calls with a transaction, `unique` or `debounce` are never resent. Other storages ignore this option. It has no variable. Default: false.
   */
  readonly resendEnqueues?: boolean;
  /**
   * How long to wait for another process to release the storage. With 0, opening fails at once with `storage_locked`. With `Infinity`, it
   * waits indefinitely. Variable: `ORCHD_LOCK_WAIT`, which also accepts `forever`. Default: 0 for `createStorage`, and `Infinity` for the
   * module or with `shareDataDir`.
   */
  readonly lockWaitMs?: number;
  /** Opens a WAL even if its jobs were migrated to another storage. Jobs that have finished there then run again. Default: false. */
  readonly force?: boolean;
  /**
   * Encrypts payloads, results, steps, signals, errors, logs and schedules before they are stored, also with a custom `adapter`. Each key is
   * 32 bytes in Base64. The first one encrypts, and all of them decrypt. With `none` as the first entry, plain text is stored. With `remote`,
   * set the keys on the service instead. Variable: `ORCHD_ENCRYPTION_KEYS` or `ORCHD_ENCRYPTION_KEYS_FILE`. An empty array counts as no
   * setting. Default: no encryption, and a storage that has ever been encrypted fails to open.
   */
  readonly encryptionKeys?: readonly string[];
  /** A custom adapter. It replaces the built-in storages, so their settings are ignored. */
  readonly adapter?: StorageAdapter;
  /** Replaces the time of the `memory` storage and of a WAL that is not shared, for tests. The other storages keep their own time. */
  readonly clock?: Clock;
  /** Receives the storage's warnings. `StorageModule` sends them to the Nest logger by default. */
  readonly warn?: (message: string, details: object) => void;
  /** Reports progress while the WAL is replayed at startup. */
  readonly onReplay?: (done: number, total: number) => void;
}

/** The settings that locate a storage and give access to it. */
export type PlaceSettings = Omit<StorageSettings, 'lockWaitMs' | 'force' | 'encryptionKeys' | 'adapter' | 'clock' | 'warn' | 'onReplay'>;
export type ResolvedStorageSettings = Required<Omit<PlaceSettings, 'credentials' | 'resendEnqueues'>> &
  Pick<PlaceSettings, 'credentials' | 'resendEnqueues'>;

export const MIN_SEGMENT_BYTES = 64 * 1024;
export const MAX_SEGMENT_BYTES = 1024 ** 3;
export const DEFAULT_OUTAGE_WAIT_MS = 15_000;
const MAX_OUTAGE_WAIT_MS = 86_400_000;

/** The values of the settings that have a flag in the service. A string is empty if it is not set. */
export type StorageFlags = Required<
  Omit<PlaceSettings, 'postgresPassword' | 'credentials' | 'resendEnqueues'> &
    Pick<StorageSettings, 'lockWaitMs' | 'force' | 'encryptionKeys'>
>;

export interface StorageSetting<T> extends SettingDefinition<T> {
  /** The storage that uses the setting, if there is only one. */
  readonly storage?: StorageKind;
}

/** An adapter checks its own URL, names and certificates, so an invalid value does no harm if its storage is not selected. */
const anyText: SettingParser<string> = (text) => text;
const NAME = { value: 'NAME', default: '', parse: anyText } as const;
const SECRET = { value: 'SECRET', default: '', parse: anyText, secret: true } as const;
const PEM_FILE = { ...SECRET, value: 'FILE', file: true } as const;
const SWITCH = { value: '', default: 'off', parse: onOff } as const;

/** Describes the storage settings for both the library and the service, in the order of --help. */
export const STORAGE_SETTINGS = withFlags<{ readonly [K in keyof StorageFlags]: StorageSetting<StorageFlags[K]> }>({
  storage: { value: 'KIND', default: 'wal', parse: oneOf(STORAGE_KINDS), help: 'wal, redis, postgres, remote or memory' },
  encryptionKeys: {
    value: 'KEYS',
    default: NO_KEY,
    parse: parseKeys,
    secret: true,
    strict: true,
    help: 'keys of 32 bytes in Base64, separated by commas; the first encrypts stored data, and all decrypt',
  },
  ...usedBy('wal', {
    dataDir: { value: 'DIR', default: './data', parse: folder, help: 'directory of the write-ahead log' },
    shareDataDir: { ...SWITCH, help: 'use the data directory together with other processes that set this too' },
    fsync: {
      value: 'MODE',
      default: 'always',
      parse: oneOf(FSYNC_MODES),
      help: 'always (before every acknowledgement), interval or never',
    },
    walSegmentBytes: {
      value: 'BYTES',
      default: '16777216',
      parse: size(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES),
      help: 'size of one segment file',
    },
    lockWaitMs: {
      flag: 'lock-wait',
      value: 'MS',
      default: 'forever',
      parse: durationOrForever,
      help: 'how long to wait for a locked data directory; 0 exits with 75 at once',
    },
    force: { ...SWITCH, help: 'start on a data directory that is marked MIGRATED, and run its outdated jobs again' },
  }),
  ...usedBy('redis', {
    redisUrl: { ...SECRET, value: 'URL', default: 'redis://127.0.0.1:6379', help: 'Redis server for --storage redis' },
    redisPrefix: { ...NAME, default: 'orchd', help: 'prefix of all Redis keys' },
    redisCa: { ...PEM_FILE, help: 'CA certificates for Redis over TLS, in PEM, instead of those of Node' },
    redisCert: { ...PEM_FILE, help: 'client certificate for Redis, in PEM' },
    redisKey: { ...PEM_FILE, help: 'private key of the client certificate, in PEM' },
    redisTlsName: { ...NAME, help: 'name in the Redis certificate, if it differs from the host in the URL' },
    redisSentinelUser: { ...NAME, help: 'Sentinel user name' },
    redisSentinelPassword: { ...SECRET, help: 'Sentinel password; the password in --redis-url is for the master' },
    redisSentinelTls: { ...SWITCH, value: 'on|off', help: 'use TLS for the Sentinels, not only for the master' },
  }),
  ...usedBy('postgres', {
    postgresUrl: {
      ...SECRET,
      value: 'URL',
      default: 'postgres://orchd@127.0.0.1',
      help: 'database for --storage postgres, as postgres://user:password@host/database',
    },
    postgresSchema: { ...NAME, default: 'orchd', help: 'PostgreSQL schema that holds the jobs' },
    postgresConnections: {
      value: 'N',
      default: '13',
      // Unlike the other numbers, this one has always accepted leading zeros.
      parse: (text: string) => integer(2, 1000)(text.replace(/^0+/, '')),
      help: 'maximum number of PostgreSQL connections that this process opens',
    },
    postgresDurability: {
      value: 'CLASS',
      default: 'auto',
      parse: oneOf(POSTGRES_DURABILITIES),
      help: 'durability class to report for a hosted PostgreSQL server: auto, os, fsync or replicated',
    },
  }),
  ...usedBy('remote', {
    remoteUrl: { ...SECRET, value: 'URL', default: 'http://127.0.0.1:8080', help: 'orchd service for --storage remote' },
    remoteToken: { ...SECRET, value: 'TOKEN', help: 'API token of that service' },
    remoteCa: { ...PEM_FILE, help: 'CA certificates for an https --remote-url, in PEM, instead of those of Node' },
  }),
  outageWaitMs: {
    value: 'MS',
    default: String(DEFAULT_OUTAGE_WAIT_MS),
    parse: duration(0, MAX_OUTAGE_WAIT_MS),
    help: "calls wait for the storage's server until its outage is this old; 0 fails them at once",
  },
});

function usedBy<const Table extends Record<string, object>>(storage: StorageKind, table: Table): NoInfer<Table> {
  return Object.fromEntries(Object.entries(table).map(([option, setting]) => [option, { ...setting, storage }])) as unknown as Table;
}

/** Applies the environment and the defaults. Throws `invalid_argument` with the name of the first bad setting. */
export function resolveStorageSettings(
  settings: PlaceSettings & Pick<StorageSettings, 'encryptionKeys'>,
  env: NodeJS.ProcessEnv = process.env,
): ResolvedStorageSettings {
  const { postgresPassword, credentials, resendEnqueues } = settings;
  const { lockWaitMs: _lockWaitMs, force: _force, encryptionKeys: _keys, ...table } = STORAGE_SETTINGS;
  refuseUnknownSettings('the storage', settings);
  if (credentials !== undefined && typeof credentials !== 'function')
    throw new InvalidArgumentError('credentials', 'must be a function that returns { user, password }');
  const values = (Object.keys(table) as (keyof typeof table)[]).map((option) => [option, resolveSetting(option, settings, env)]);
  return {
    ...(Object.fromEntries(values) as StorageFlags),
    postgresPassword: postgresPassword ?? '',
    credentials,
    ...(checkFlag('resendEnqueues', resendEnqueues) && { resendEnqueues }),
  };
}

export function refuseUnknownSettings(owner: string, { postgresPassword, credentials, resendEnqueues, ...settings }: PlaceSettings): void {
  refuseUnknownOptions(owner, Object.fromEntries(Object.entries(settings).filter(([option]) => !Object.hasOwn(STORAGE_SETTINGS, option))));
}

/** A value in code takes precedence over the variable, and both go through the same parser. */
export function resolveSetting<K extends keyof StorageFlags>(
  option: K,
  settings: StorageSettings,
  env: NodeJS.ProcessEnv,
  defaultText: string = STORAGE_SETTINGS[option].default,
): StorageFlags[K] {
  const setting: StorageSetting<StorageFlags[K]> = STORAGE_SETTINGS[option];
  const given = settings[option] ?? readVariable(env, setting) ?? defaultText;
  try {
    const value = setting.parse(bareText(String(given)), String(given));
    if (typeof value === 'string' && typeof given !== 'string') throw new BadSetting('must be a string');
    return value;
  } catch (error) {
    if (!(error instanceof BadSetting)) throw error;
    const shown = setting.secret ? '' : `; got ${shownText(String(given))}`;
    throw new InvalidArgumentError(environmentName(setting.flag), error.message + shown);
  }
}

/** An empty array counts as no setting, because it is usually the fallback for a variable that is missing. */
export function keysInCode({ encryptionKeys }: StorageSettings): readonly string[] | undefined {
  return Array.isArray(encryptionKeys) && encryptionKeys.length === 0 ? undefined : encryptionKeys;
}

/** Returns whether the option or the variable is set, either to keys or to `none`. */
export function hasKeySetting(settings: StorageSettings): boolean {
  return (keysInCode(settings) ?? readVariable(process.env, STORAGE_SETTINGS.encryptionKeys)) != null;
}

/** Returns an empty array if there is no key. Throws `invalid_argument`, without the value, for an entry that is not a key. */
export function resolveEncryptionKeys(settings: StorageSettings, env: NodeJS.ProcessEnv = process.env): readonly string[] {
  const encryptionKeys = keysInCode(settings);
  const entries = rephrased(
    () => resolveSetting('encryptionKeys', { encryptionKeys }, env),
    (field, problem) => new InvalidArgumentError(encryptionKeys == null ? field : 'encryptionKeys', problem),
  );
  return entries.at(-1) === NO_KEY ? [] : entries;
}

/** Returns the lock wait in ms. Throws `invalid_argument` if it is neither a duration nor `forever`. */
export function resolveLockWait(lockWaitMs: number | undefined, defaultMs: number, env: NodeJS.ProcessEnv = process.env): number {
  // A number in code may have a fraction, which the parser would reject.
  if (lockWaitMs != null && lockWaitMs >= 0) return lockWaitMs;
  return resolveSetting('lockWaitMs', { lockWaitMs }, env, String(defaultMs));
}

/** Checks the option of an adapter that was created without `createStorage`, and applies the default. */
export function checkOutageWait(ms: number = DEFAULT_OUTAGE_WAIT_MS): number {
  return checkInteger('outageWaitMs', ms, 0, MAX_OUTAGE_WAIT_MS);
}

/** Returns whether an adapter resends enqueues, which requires that calls wait for the server. */
export function checkResending({ resendEnqueues, outageWaitMs }: Pick<StorageSettings, 'resendEnqueues' | 'outageWaitMs'>): boolean {
  return checkFlag('resendEnqueues', resendEnqueues) && outageWaitMs !== 0;
}

import { FSYNC_MODES, LIMITS, MAX_SEGMENT_BYTES, MIN_SEGMENT_BYTES, STORAGE_KINDS } from '@orchd/storage';
import {
  duration,
  durationOrForever,
  folder,
  folderOrNone,
  httpHosts,
  integer,
  matching,
  ofTheType,
  onOff,
  oneOf,
  pem,
  plainText,
  postgresSchema,
  postgresUrl,
  queueList,
  redisUrl,
  size,
  tokens,
  type SettingParser,
} from './setting-parsers.js';
import { ROLES, type Settings } from './settings.js';

export interface SettingDefinition<T> {
  readonly flag: string;
  /** As it would be written on the command line. */
  readonly default: string;
  readonly parse: SettingParser<T>;
  /** What stands for the value in --help. Empty: the flag alone means `on`. */
  readonly value: string;
  readonly help: string;
  /** The value may hold a password: messages never repeat it. */
  readonly secret?: true;
  /** The value may be the name of a file, which is read again when it is needed. */
  readonly file?: true;
}

const DAY_MS = 86_400_000;
const MAX_WORKERS = 4096;

/** The order is that of --help. The environment variable of a flag is {@link environmentName}. */
export const SETTING_TABLE: { readonly [K in keyof Settings]: SettingDefinition<Settings[K]> } = {
  port: { flag: 'port', value: 'N', default: '8080', parse: integer(0, 65_535), help: 'TCP port of the HTTP API; 0 takes a free one' },
  host: { flag: 'host', value: 'ADDRESS', default: '127.0.0.1', parse: plainText, help: 'address to listen on' },
  apiTokens: {
    flag: 'api-token',
    value: 'TOKEN',
    default: '',
    parse: tokens,
    secret: true,
    help: 'requests must show it as Authorization: Bearer; OLD,NEW while clients change over',
  },
  // A proxy that still keeps a connection which the server closes answers its next client with 502. Google Cloud's keeps one for 600 s,
  // AWS' Network Load Balancer for 350 s, Oracle's for 300 s, Azure's for 240 s, AWS' Application Load Balancer and nginx for 60 s.
  keepAliveMs: {
    flag: 'keep-alive-ms',
    value: 'MS',
    default: '620000',
    parse: duration(1000, DAY_MS),
    help: 'how long idle connections are kept: longer than the proxy in front does',
  },
  storage: { flag: 'storage', value: 'KIND', default: 'wal', parse: oneOf(STORAGE_KINDS), help: 'wal, redis, postgres or memory' },
  dataDir: { flag: 'data-dir', value: 'DIR', default: './data', parse: folder, help: 'folder of the write-ahead log' },
  fsync: {
    flag: 'fsync',
    value: 'MODE',
    default: 'always',
    parse: oneOf(FSYNC_MODES),
    help: 'always (group commit before every answer), interval or never',
  },
  walSegmentBytes: {
    flag: 'wal-segment-bytes',
    value: 'BYTES',
    default: '16777216',
    parse: size(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES),
    help: 'size of one log file',
  },
  lockWaitMs: {
    flag: 'lock-wait',
    value: 'MS',
    default: 'forever',
    parse: durationOrForever,
    help: 'time to wait for another process that has the data folder; 0: exit 75 at once',
  },
  force: { flag: 'force', value: '', default: 'off', parse: onOff, help: 'start on a log although it is marked MIGRATED' },
  redisUrl: {
    flag: 'redis-url',
    value: 'URL',
    default: 'redis://127.0.0.1:6379',
    parse: redisUrl,
    secret: true,
    help: 'server of --storage redis',
  },
  redisPrefix: {
    flag: 'redis-prefix',
    value: 'NAME',
    default: 'orchd',
    parse: matching(/^[A-Za-z0-9_.-]{1,64}$/),
    help: 'begin of every key of --storage redis',
  },
  redisCa: {
    flag: 'redis-ca',
    value: 'FILE',
    default: '',
    parse: pem('ORCHD_REDIS_CA'),
    secret: true,
    file: true,
    help: 'certificates that vouch for a Redis behind TLS, in PEM; empty: those that Node knows',
  },
  redisCert: {
    flag: 'redis-cert',
    value: 'FILE',
    default: '',
    parse: pem('ORCHD_REDIS_CERT'),
    secret: true,
    file: true,
    help: 'certificate to show to Redis, in PEM',
  },
  redisKey: {
    flag: 'redis-key',
    value: 'FILE',
    default: '',
    parse: pem('ORCHD_REDIS_KEY'),
    secret: true,
    file: true,
    help: 'key of that certificate, in PEM',
  },
  redisTlsName: {
    flag: 'redis-tls-name',
    value: 'NAME',
    default: '',
    parse: (text) => text,
    help: 'name in the certificates of Redis, where it is reached by another one',
  },
  redisSentinelUser: { flag: 'redis-sentinel-user', value: 'NAME', default: '', parse: (text) => text, help: 'user of the Sentinels' },
  redisSentinelPassword: {
    flag: 'redis-sentinel-password',
    value: 'PASSWORD',
    default: '',
    parse: (text) => text,
    secret: true,
    help: 'password of the Sentinels; the one in --redis-url is that of their master',
  },
  redisSentinelTls: {
    flag: 'redis-sentinel-tls',
    value: 'on|off',
    default: 'off',
    parse: onOff,
    help: 'the Sentinels are behind TLS, not only their master',
  },
  postgresUrl: {
    flag: 'postgres-url',
    value: 'URL',
    default: 'postgres://orchd@127.0.0.1',
    parse: postgresUrl,
    secret: true,
    help: 'database of --storage postgres: postgres://user:password@host/database',
  },
  postgresSchema: {
    flag: 'postgres-schema',
    value: 'NAME',
    default: 'orchd',
    parse: postgresSchema,
    help: 'PostgreSQL schema that holds the jobs',
  },
  postgresConnections: {
    flag: 'postgres-connections',
    value: 'N',
    default: '13',
    parse: integer(2, 1000),
    help: 'maximum number of PostgreSQL connections that this process opens',
  },
  role: {
    flag: 'role',
    value: 'ROLE',
    default: 'all',
    parse: oneOf(ROLES),
    help: 'api (takes jobs, runs none), worker (runs them, no /jobs) or all',
  },
  queues: {
    flag: 'queues',
    value: 'LIST',
    default: 'default',
    parse: queueList(MAX_WORKERS),
    help: 'queues to serve: name[:workers][@jobs/ms],...; mail:4@10/1000 hands out at most ten a second',
  },
  workers: { flag: 'workers', value: 'N', default: '16', parse: integer(1, MAX_WORKERS), help: 'worker slots of a queue' },
  handlers: {
    flag: 'handlers',
    value: 'DIR',
    default: '',
    parse: folderOrNone,
    help: 'folder of handler modules of your own; empty: none',
  },
  httpAllow: {
    flag: 'http-allow',
    value: 'LIST',
    default: '',
    parse: httpHosts,
    help: 'hosts that http jobs may speak to: host[:port],...',
  },
  maxAttempts: {
    flag: 'max-attempts',
    value: 'N',
    default: '',
    parse: ofTheType(integer(1, LIMITS.attempts)),
    help: 'failures before a job is dead, unless the job says; else 12, of simulated jobs 5',
  },
  maxRequeues: {
    flag: 'max-requeues',
    value: 'N',
    default: '10',
    parse: integer(0, LIMITS.attempts),
    help: 'requeues before a job is dead, unless the job says',
  },
  retryBaseMs: {
    flag: 'retry-base-ms',
    value: 'MS',
    default: '',
    parse: ofTheType(duration(0, DAY_MS)),
    help: 'delay before the second attempt, doubles with each; else 1000, of simulated jobs 10',
  },
  retryCapMs: {
    flag: 'retry-cap-ms',
    value: 'MS',
    default: '',
    parse: ofTheType(duration(0, DAY_MS)),
    help: 'longest delay between attempts; else 3600000, of simulated jobs 60000',
  },
  hbTimeoutMs: {
    flag: 'hb-timeout-ms',
    value: 'MS',
    default: '200',
    parse: duration(20, DAY_MS),
    help: 'silence after which a simulated job counts as hung; other types set heartbeatTimeoutMs',
  },
  healthCheck: { flag: 'health-check', value: 'on|off', default: 'on', parse: onOff, help: 'off: hung workers are left alone' },
  timeoutMs: {
    flag: 'timeout-ms',
    value: 'MS',
    default: '0',
    parse: duration(0, 365 * DAY_MS),
    help: 'longest attempt, where job and handler set none; 0: no limit',
  },
  threads: {
    flag: 'threads',
    value: 'N',
    default: '0',
    parse: integer(0, 10_000),
    help: 'most handler threads at work; 0: as many as workers',
  },
  leaseMs: {
    flag: 'lease-ms',
    value: 'MS',
    default: '30000',
    parse: duration(100, DAY_MS),
    help: 'time-bound right of a worker to its job',
  },
  shutdownGraceMs: {
    flag: 'shutdown-grace-ms',
    value: 'MS',
    default: '25000',
    parse: duration(0, DAY_MS),
    help: 'time for running jobs to finish after SIGTERM',
  },
  keepFinishedMs: {
    flag: 'keep-finished-ms',
    value: 'MS',
    default: '86400000',
    parse: duration(0, LIMITS.durationMs),
    help: 'age at which done and cancelled jobs are forgotten; 0 = never',
  },
  keepFinished: {
    flag: 'keep-finished',
    value: 'N',
    default: '100000',
    parse: integer(0, Number.MAX_SAFE_INTEGER),
    help: 'most done and cancelled jobs to keep; 0 = all',
  },
  keepDeadMs: {
    flag: 'keep-dead-ms',
    value: 'MS',
    default: '0',
    parse: duration(0, LIMITS.durationMs),
    help: 'age at which dead jobs are forgotten; 0 = never',
  },
};

export function environmentName(flag: string): string {
  return `ORCHD_${flag.toUpperCase().replaceAll('-', '_')}`;
}

import type { ClaimRate, FSYNC_MODES, StorageKind } from '@orchd/storage';

export const ROLES = ['api', 'worker', 'all'] as const;

/** A queue this process serves, how many worker slots it has there (null = as many as `workers` says), and how many jobs may begin. */
export interface QueueSetting {
  readonly name: string;
  readonly workers: number | null;
  readonly rate?: ClaimRate | undefined;
}

/** A host, or all names below one (`*.`); null = the port of the scheme. */
export interface HttpHost {
  readonly host: string;
  readonly port: number | null;
}

/** Every setting of the service, checked. Durations are milliseconds. */
export interface Settings {
  readonly port: number;
  readonly host: string;
  /** Requests must show one of them; without any the API is open. */
  readonly apiTokens: readonly string[];
  /** How long the server keeps a connection that carries no request. */
  readonly keepAliveMs: number;
  readonly storage: StorageKind;
  readonly dataDir: string;
  readonly fsync: (typeof FSYNC_MODES)[number];
  readonly walSegmentBytes: number;
  /** Infinity: until the folder is free. */
  readonly lockWaitMs: number;
  /** Start on a log whose jobs were moved to another storage. */
  readonly force: boolean;
  readonly redisUrl: string;
  readonly redisPrefix: string;
  readonly postgresUrl: string;
  readonly postgresSchema: string;
  readonly postgresConnections: number;
  /** PEM, or the name of a file with it; empty for none, here and below. */
  readonly redisCa: string;
  readonly redisCert: string;
  readonly redisKey: string;
  readonly redisTlsName: string;
  readonly redisSentinelUser: string;
  readonly redisSentinelPassword: string;
  readonly redisSentinelTls: boolean;
  readonly role: (typeof ROLES)[number];
  readonly queues: readonly QueueSetting[];
  readonly workers: number;
  /** Folder of handler modules; null for none. */
  readonly handlers: string | null;
  /** Hosts that jobs of type `http` may speak to. */
  readonly httpAllow: readonly HttpHost[];
  /** Of all job types; null = what each has of its own, as the two delays below. */
  readonly maxAttempts: number | null;
  readonly maxRequeues: number;
  readonly retryBaseMs: number | null;
  readonly retryCapMs: number | null;
  /** Of the type `simulated` alone. */
  readonly hbTimeoutMs: number;
  /** False: hung workers are left alone. */
  readonly healthCheck: boolean;
  /** 0 = no limit. */
  readonly timeoutMs: number;
  /** 0 = as many as workers. */
  readonly threads: number;
  readonly leaseMs: number;
  readonly shutdownGraceMs: number;
  /** 0 = no limit, here and below. */
  readonly keepFinishedMs: number;
  readonly keepFinished: number;
  readonly keepDeadMs: number;
}

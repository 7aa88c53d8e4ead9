import type { RedisOptions } from 'ioredis';
import type { Clock } from '../../contract/index.js';
import { checkInteger } from '../../contract/checks/value-checks.js';
import type { LoginSource } from '../../login/login-source.js';

/** Options of the Redis storage. The adapter's constructor throws `invalid_argument` for an invalid value. */
export interface RedisStorageOptions {
  /**
   * The server's URL: `redis://[user:password@]host[:port][/db]`, or `rediss://` for TLS. For a Cluster, separate several hosts with
   * commas. For Sentinel, use `redis+sentinel://host[:port],.../master-name`. Defaults to `redis://127.0.0.1:6379`.
   * With `rediss://`, add `?sslmode=no-verify` to skip the verification of the server's certificate.
   */
  readonly url?: string;
  /** The namespace. Processes with the same prefix share their jobs. Defaults to `orchd`. */
  readonly prefix?: string;
  /** How long to wait for a reply. After that, a write fails with `outcome_unknown` and the adapter reconnects. Defaults to 3000. */
  readonly commandTimeoutMs?: number;
  /** During an outage, calls wait for the server until the outage is this old. With 0, they fail at once. Defaults to 15,000. */
  readonly outageWaitMs?: number;
  /** Sends an enqueue again if an outage has interrupted it. A job that is deleted between two sends runs twice. Defaults to false. */
  readonly resendEnqueues?: boolean;
  /** Additional ioredis options, such as TLS certificates or the address family. A function is called for every new connection. */
  readonly ioredis?: RedisOptions | (() => RedisOptions);
  /** Receives warnings: the connection was lost or restored, the server's durability changed, or the server lost its jobs. */
  readonly warn?: (message: string, details: object) => void;
  /** The source of timers and monotonic time. Job timestamps always come from Redis. Defaults to real time. */
  readonly clock?: Clock;
  /** Returns a uniform number in [0, 1) for jitter. Defaults to `Math.random`. */
  readonly random?: () => number;
  /** @internal Lets a migration open its source again. */
  readonly ignoresMarker?: boolean;
  /** @internal Overrides the login in the URL. */
  readonly logins?: LoginSource;
}

export const DEFAULT_URL = 'redis://127.0.0.1:6379';
export const DEFAULT_PREFIX = 'orchd';
const DEFAULT_COMMAND_TIMEOUT_MS = 3000;

export function commandTimeout({ commandTimeoutMs = DEFAULT_COMMAND_TIMEOUT_MS }: RedisStorageOptions): number {
  return checkInteger('commandTimeoutMs', commandTimeoutMs, 1);
}

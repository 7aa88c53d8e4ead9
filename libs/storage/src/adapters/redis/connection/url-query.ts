import type { RedisOptions } from 'ioredis';
import { InvalidArgumentError } from '../../../contract/index.js';

export type QueryOptions = Pick<RedisOptions, 'family' | 'keepAlive' | 'noDelay' | 'sentinelUsername' | 'sentinelPassword'>;

/** The settings that both the query and the rest of a URL can hold. Null means that the URL omits one. */
interface Access {
  tls: boolean;
  username: string | null;
  password: string | null;
  db: number | null;
}

type AppliedQuery = Access & { db: number; options: QueryOptions; warnings: string[] };

/** ioredis's `keyPrefix` is not adopted, because it does not apply to the keys that scripts compute. */
const PREFIX_ADVICE = ' on orchd: set ORCHD_REDIS_PREFIX instead';

/**
 * Applies the query parameters that choose how to connect. As in ioredis, the rest of the URL takes precedence. Other parameters cause a
 * warning, because orchd controls timeouts, retries and reconnects itself. No message includes a value, which may be a secret.
 */
export function applyQuery(given: Readonly<Access>, query: string, hasSentinels: boolean): AppliedQuery {
  const access = { ...given };
  const options: QueryOptions = {};
  const warnings: string[] = [];
  for (const [name, value] of new URLSearchParams(query)) {
    const warn = (reason: string): void => {
      warnings.push(`The parameter ${/^\w{1,40}$/.test(name) ? name : 'with an invalid name'} in the Redis URL has no effect${reason}`);
    };
    if (name === 'username' || name === 'password' || name === 'db') {
      if (given[name] !== null) warn(': the URL already specifies it');
      else if (name === 'db') access.db = integer(name, value);
      else access[name] = value;
    } else if (name === 'tls' || name === 'ssl') {
      if (isOn(name, value)) access.tls = true;
      else if (given.tls) warn(': rediss:// always uses TLS');
    } else if (name === 'sentinelUsername' || name === 'sentinelPassword') {
      if (hasSentinels) options[name] = value;
      else warn(': the URL has no Sentinels');
    } else if (name === 'family') options.family = Number(matching(name, value, /^[046]$/, '0, 4 or 6'));
    else if (name === 'keepAlive') options.keepAlive = integer(name, value);
    else if (name === 'noDelay') options.noDelay = isOn(name, value);
    else warn(name === 'keyPrefix' ? PREFIX_ADVICE : ' on orchd');
  }
  return { ...access, db: access.db ?? 0, options, warnings };
}

function integer(name: string, value: string): number {
  return Number(matching(name, value, /^\d{1,9}$/, 'a whole number'));
}

function isOn(name: string, value: string): boolean {
  return /^(true|1)$/i.test(matching(name, value, /^(true|false|1|0)$/i, 'true or false'));
}

function matching(name: string, value: string, pattern: RegExp, expected: string): string {
  if (pattern.test(value)) return value;
  throw new InvalidArgumentError('redisUrl', `the query parameter ${name} must be ${expected}`);
}

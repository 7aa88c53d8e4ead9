import type { RedisOptions } from 'ioredis';
import { InvalidArgumentError } from '../../../contract/index.js';
import type { SplitUrl } from '../../../login/login-file.js';
import { parseUrl } from '../../../settings/setting-slips.js';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The addresses and credentials in a Redis URL. */
export interface RedisTarget {
  /** A single server, some nodes of a Cluster, or the Sentinels. */
  readonly seeds: readonly Address[];
  /** The name of the master, if the seeds are Sentinels. */
  readonly sentinelName: string | null;
  readonly tls: boolean;
  /** Set by `sslmode=no-verify`. It also applies to the Sentinels. */
  readonly skipsVerification?: boolean;
  readonly username: string | null;
  readonly password: string | null;
  readonly db: number;
  /** The ioredis options that the query sets. */
  readonly options: QueryOptions;
  /** A warning for each query parameter that has no effect. */
  readonly warnings: readonly string[];
}

const SCHEMES = ['redis:', 'rediss:', 'redis+sentinel:', 'rediss+sentinel:'];
const DEFAULT_PORT = { server: 6379, sentinel: 26_379 };

/**
 * Parses `redis://[user:password@]host[:port][,host[:port]...][/db]`, or `rediss://` for TLS. Several hosts are nodes of one Cluster. In
 * `redis+sentinel://hosts/master-name[/db]`, they are Sentinels. A query with ioredis options may follow. Throws `invalid_argument`, with
 * a message that never contains the password. In the scheme, `valkey` is an alias of `redis`.
 */
export function parseRedisUrl(text: string): RedisTarget {
  return parseUrl(text, targetOf);
}

function targetOf(text: string): RedisTarget {
  const url = text.replace(/^valkey/, 'redis');
  const scheme = SCHEMES.find((known) => url.startsWith(`${known}//`));
  if (scheme === undefined) throw invalidUrl(`must start with ${SCHEMES.map((known) => `${known}//`).join(', ')}`);
  const sentinel = scheme.endsWith('+sentinel:');
  const [rest, query] = splitQuery(url.slice(scheme.length + 2));
  const slash = rest.indexOf('/');
  const authority = slash === -1 ? rest : rest.slice(0, slash);
  const path = slash === -1 ? [] : rest.slice(slash + 1).split('/');
  const sign = authority.lastIndexOf('@');
  const [username, password] = sign === -1 ? [null, null] : credentials(authority.slice(0, sign));
  const sentinelName = sentinel ? (path.shift() ?? '') : null;
  if (sentinelName === '') throw invalidUrl('must include the name of the master, as in redis+sentinel://host:26379/name');
  // Otherwise the parts of a password that contains a slash would be taken for a port and a master name, which appear in messages.
  if (sentinelName?.includes('@')) throw invalidUrl('must encode a / in the password as %2F');
  const port = sentinel ? DEFAULT_PORT.sentinel : DEFAULT_PORT.server;
  const hosts = authority.slice(sign + 1).split(',');
  const seeds = hosts.map((host) => address(host, port));
  const given = { tls: scheme.startsWith('rediss'), username, password, db: database(path) };
  return { seeds, sentinelName, ...applyQuery(given, query, sentinel) };
}

/** The query starts after the credentials, because a password may contain a question mark that is not encoded. */
function splitQuery(text: string): [rest: string, query: string] {
  const mark = text.indexOf('?', text.split('/')[0]!.lastIndexOf('@'));
  return mark === -1 ? [text, ''] : [text.slice(0, mark), text.slice(mark + 1)];
}

function credentials(text: string): [string | null, string | null] {
  const colon = text.indexOf(':');
  const user = colon === -1 ? text : text.slice(0, colon);
  try {
    return [user === '' ? null : decodeURIComponent(user), colon === -1 ? null : decodeURIComponent(text.slice(colon + 1))];
  } catch {
    throw invalidUrl('must have a percent-encoded user and password');
  }
}

function address(text: string, defaultPort: number): Address {
  const match = /^(?:\[([0-9A-Fa-f:.]+)\]|([^\s:[\]]+))(?::(\d+))?$/.exec(text);
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  const host = match?.[1] ?? match?.[2];
  // The message omits the host, because it would be the start of a password that contains a slash.
  if (host === undefined || port < 1 || port > 65_535)
    throw invalidUrl('must list hosts as name[:port], and encode a / in the password as %2F');
  return { host, port };
}

function database(path: readonly string[]): number | null {
  const [text = ''] = path;
  if (path.length > 1 || !/^\d*$/.test(text))
    throw invalidUrl('can only have a database number as its path. If the password contains / or @, percent-encode them as %2F and %40');
  return text === '' ? null : Number(text);
}

function invalidUrl(problem: string): InvalidArgumentError {
  return new InvalidArgumentError('redisUrl', problem);
}

type QueryOptions = Pick<RedisOptions, 'family' | 'keepAlive' | 'noDelay' | 'sentinelUsername' | 'sentinelPassword'>;

/** The settings that both the query and the rest of a URL can hold. Null means that the URL omits one. */
interface Access {
  tls: boolean;
  username: string | null;
  password: string | null;
  db: number | null;
}

type AppliedQuery = Omit<RedisTarget, 'seeds' | 'sentinelName'>;

/** ioredis's `keyPrefix` is not adopted, because it does not apply to the keys that scripts compute. */
const PREFIX_ADVICE = ' on orchd: set ORCHD_REDIS_PREFIX instead';

/**
 * Applies the query parameters that choose how to connect. As in ioredis, the rest of the URL takes precedence. Other parameters cause a
 * warning, because orchd controls timeouts, retries and reconnects itself. No message includes a value, which may be a secret.
 */
function applyQuery(given: Readonly<Access>, query: string, hasSentinels: boolean): AppliedQuery {
  const access = { ...given };
  const options: QueryOptions = {};
  const warnings: string[] = [];
  let skipsVerification = false;
  const parameters = new URLSearchParams(query);
  for (const [name, value] of parameters) {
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
    else if (name === 'sslmode' && value === 'no-verify') skipsVerification = true;
    else if (name === 'keepAlive') options.keepAlive = integer(name, value);
    else if (name === 'noDelay') options.noDelay = isOn(name, value);
    else warn(name === 'keyPrefix' ? PREFIX_ADVICE : ' on orchd');
  }
  if (!access.tls && (parameters.get('sslmode') ?? 'disable') !== 'disable') throw invalidUrl('has sslmode, but no TLS: use rediss://');
  return { ...access, ...(skipsVerification && { skipsVerification }), db: access.db ?? 0, options, warnings };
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

export const splitRedisUrl: SplitUrl = (url) => {
  const { seeds, sentinelName, db, tls, username, password } = parseRedisUrl(url);
  return { address: [seeds, sentinelName, db, tls], login: { user: username ?? 'default', password: password ?? '' } };
};

import { InvalidArgumentError } from '../../../contract/index.js';
import { applyQuery, type QueryOptions } from './url-query.js';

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
 * a message that never contains the password.
 */
export function parseRedisUrl(url: string): RedisTarget {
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
  if (path.length > 1 || !/^\d*$/.test(text)) throw invalidUrl('can only have a database number as its path');
  return text === '' ? null : Number(text);
}

function invalidUrl(problem: string): InvalidArgumentError {
  return new InvalidArgumentError('redisUrl', problem);
}

import { poolModeOf, urlParameters } from '../postgres-options.js';

const DEFAULT_CONNECT_TIMEOUT_MS = 3000;
const SECONDS = /^\d{1,6}$/;

/** The parameters that either `pg` or orchd reads. */
const SUPPORTED = new Set([
  ...['host', 'port', 'user', 'password', 'options', 'application_name', 'client_encoding', 'query_timeout'],
  ...['ssl', 'sslmode', 'sslcert', 'sslkey', 'sslrootcert', 'sslnegotiation', 'uselibpqcompat'],
  ...['connect_timeout', 'notify', 'pipeline', 'pool_mode'],
]);

/** Other drivers' parameters are not adopted: honoring Prisma's `schema`, for example, would hide the jobs that are already stored. */
const ALTERNATIVES: readonly (readonly [parameter: RegExp, setting: string])[] = [
  [/^(schema|currentSchema|search_path)$/, 'ORCHD_POSTGRES_SCHEMA'],
  [/^(connection_limit|pool|pool_size|pool_max_conns|max)$/, 'ORCHD_POSTGRES_CONNECTIONS'],
];

export function unusedParameterWarnings(url: string): string[] {
  return [...urlParameters(url)].flatMap(([name, value]) => {
    const unused = `The parameter ${/^\w{1,40}$/.test(name) ? name : 'with an invalid name'} in the PostgreSQL URL has no effect`;
    if (name === 'connect_timeout' && !SECONDS.test(value)) return [`${unused}: it must be a number of seconds`];
    if (name === 'pool_mode' && poolModeOf(url) === null) return [`${unused}: it must be session or transaction`];
    if (SUPPORTED.has(name)) return [];
    const [, setting] = ALTERNATIVES.find(([parameter]) => parameter.test(name)) ?? [];
    return [setting === undefined ? `${unused} on orchd` : `${unused} on orchd: set ${setting} instead`];
  });
}

/** Reads libpq's `connect_timeout`, which `pg` ignores. As in libpq, 0 means no limit. */
export function connectTimeoutMs(url: string, env: NodeJS.ProcessEnv = process.env): number {
  const seconds = urlParameters(url).get('connect_timeout') ?? env.PGCONNECT_TIMEOUT ?? '';
  return SECONDS.test(seconds) ? Number(seconds) * 1000 : DEFAULT_CONNECT_TIMEOUT_MS;
}

/** In libpq, `sslrootcert=system` means full verification against the default certificate authorities. `pg` would open a file of that name. */
export function urlForDriver(url: string): string {
  const parameters = urlParameters(url);
  if (parameters.get('sslrootcert') !== 'system') return url;
  parameters.delete('sslrootcert');
  if (!['disable', 'no-verify'].includes(parameters.get('sslmode') ?? '')) parameters.set('sslmode', 'verify-full');
  return `${url.slice(0, url.indexOf('?'))}?${parameters.toString()}`;
}

import { InvalidArgumentError, type Clock } from '../../contract/index.js';
import { trueOrFalse } from '../../setting-text.js';

/** A password, or a function that returns the current one. The function is called for each new connection. */
export type PostgresPassword = string | (() => string | Promise<string>);

export interface PostgresStorageOptions {
  /** Overrides the password in the URL. Pass a function for short-lived tokens. */
  readonly password?: PostgresPassword;
  /** `postgres://[user[:password]@]host[:port]/database`, with the options that `pg` takes. Default `postgres://127.0.0.1:5432/postgres`. */
  readonly url?: string;
  /** The schema that holds the jobs, made at the first open. Processes with the same one share their jobs. Default `orchd`. */
  readonly schema?: string;
  /** Most connections for calls; one more listens. Default 10. */
  readonly connections?: number;
  /**
   * Whether this process is notified of new jobs while it waits for some; otherwise it looks ten times a second. `NOTIFY` lets the transactions
   * of a database commit one after the other, so an application that enqueues in thousands of transactions a second may not want it. Default true,
   * unless the URL has `?notify=false`.
   */
  readonly notify?: boolean;
  /** Told when the server is lost and found. */
  readonly warn?: (message: string, details: object) => void;
  readonly clock?: Clock;
}

/** Versions of the schema. */
export interface SchemaMigration {
  /** Null: there was no schema. */
  readonly before: number | null;
  readonly after: number;
}

export const DEFAULT_URL = 'postgres://127.0.0.1:5432/postgres';
export const DEFAULT_SCHEMA = 'orchd';
const SCHEMA = /^[a-z_][a-z0-9_]{0,39}$/;

/** Throws `invalid_argument` for what cannot be a URL of PostgreSQL. The message never shows it: there may be a password in it. */
export function checkPostgresUrl(url: string): string {
  // Without a host it is a socket: `postgres://me@/jobs?host=/run/postgresql`.
  const withHost = url.replace('@/', '@localhost/');
  if (!/^postgres(ql)?:[/][/]/i.test(url))
    throw new InvalidArgumentError('postgresUrl', 'must be as postgres://user:password@host:5432/database');
  // What the driver takes for a host would stand in its errors, and might be the rest of a password.
  const parts = URL.canParse(withHost) ? new URL(withHost) : null;
  if (parts?.hash === '' && !(parts.host + parts.pathname + parts.search).includes('@')) return url;
  throw new InvalidArgumentError(
    'postgresUrl',
    'must be as postgres://user:password@host:5432/database, with @ : / ? # % of a password as %40 and so on',
  );
}

export function checkConnections(connections: number): number {
  if (Number.isSafeInteger(connections) && connections >= 1) return connections;
  throw new InvalidArgumentError('connections', 'must be a whole number, at least 1');
}

export function notifyIn(url: string): boolean {
  const text = new URLSearchParams(url.split('?')[1]).get('notify') ?? 'true';
  const notify = trueOrFalse(text);
  if (typeof notify !== 'boolean') throw new InvalidArgumentError('postgresUrl', 'must have true or false behind notify=');
  return notify;
}

export function checkNotify(notify: boolean): boolean {
  if (typeof notify === 'boolean') return notify;
  throw new InvalidArgumentError('notify', 'must be true or false');
}

export function checkSchema(schema: string, field = 'schema'): string {
  if (SCHEMA.test(schema)) return schema;
  throw new InvalidArgumentError(field, 'must be 1 to 40 lowercase letters, digits or underscores, and must not start with a digit');
}

import type pg from 'pg';
import { InvalidArgumentError, OrchdError } from '../../../contract/index.js';
import type { StorageSite } from '../../../moving/storage-site.js';
import { setUpOwnSession } from '../connection/poolers.js';
import { isLocked } from '../connection/server-errors.js';
import { onServer } from '../connection/server-facts.js';
import { inSchema } from '../connection/statement.sql.js';
import { checkPostgresOptions, type PostgresStorageOptions } from '../postgres-options.js';
import { PostgresStorageAdapter } from '../postgres.adapter.js';
import { ownsTables } from '../schema/migrations.js';
import { MOVER, readMarker, writeMarker } from './marker.js';

const COUNT_WORK = `
SELECT count(*) AS jobs, (SELECT count(*) FROM orchd.schedule) AS schedules
FROM orchd.job WHERE state = 'ready' OR state = 'delayed' OR state = 'active'`;

/** Lists orchd's sessions whose last statement used the schema $1. */
const CLIENTS = `
SELECT DISTINCT coalesce(host(client_addr), 'a local socket') AS address FROM pg_stat_activity
WHERE datname = current_database() AND application_name = 'orchd' AND query ~ ('\\m' || $1 || '[.]')`;

/** Each call uses a connection of its own, and makes one attempt to connect. */
export function postgresSite(options: PostgresStorageOptions & { url: string }, signal: AbortSignal): StorageSite {
  const url = `${options.url}${options.url.includes('?') ? '&' : '?'}application_name=${MOVER}`;
  const database = checkPostgresOptions({ ...options, url });
  const { schema } = database;
  const connected = <T>(work: (client: pg.Client) => Promise<T>): Promise<T> => onServer(database, work, signal);
  return {
    marker: () =>
      connected(async (client) => {
        if ((await client.query('SELECT WHERE to_regclass($1) IS NULL', [`${schema}.format`])).rows.length === 0)
          return readMarker(client, schema);
        throw new InvalidArgumentError('from', `the database has no orchd data in the schema ${schema}`);
      }),
    mark: (marker, expected) =>
      connected(async (client) => {
        if (await ownsTables(client, schema)) return writeMarker(client, schema, marker, expected);
        throw new InvalidArgumentError(
          'from',
          `connect as the owner of the tables in the schema ${schema}, because no other user can mark it`,
        );
      }).catch((cause: unknown) => {
        throw isLocked(cause) ? new OrchdError('storage_locked', `an open transaction is using the schema ${schema}`, { cause }) : cause;
      }),
    countWork: () =>
      connected(
        async (client) => (await client.query<[number, number]>({ text: inSchema(COUNT_WORK, schema), rowMode: 'array' })).rows[0]!,
      ),
    clients: () =>
      connected(async (client) => {
        // A pooler keeps its sessions after their clients have gone.
        if (!(await setUpOwnSession(client, { schema, url: '' }))) return [];
        return (await client.query<{ address: string }>(CLIENTS, [schema])).rows.map(({ address }) => address);
      }),
    source: () => new PostgresStorageAdapter({ ...options, url }),
  };
}

import { OrchdError } from '../../contract/index.js';
import pg from 'pg';
import { clientConfig, inSchema, type ConnectionOptions } from './postgres-connections.js';
import type { PostgresStorageOptions, SchemaMigration } from './postgres-options.js';
import { connectionError, sqlState, statementError } from './server-errors.js';
import { MIGRATIONS } from './sql/schema.js';

/** What the server says of itself. */
export interface ServerFacts {
  readonly version: string;
  readonly fsync: boolean;
  readonly replicated: boolean;
  /** A pooler in transaction mode stands in front of it. */
  readonly sharesSessions: boolean;
}

export interface FactsRow extends Omit<ServerFacts, 'sharesSessions'> {
  readonly number: number;
  readonly is_replica: boolean;
  readonly encoding: string;
  readonly user: string;
  readonly database: string;
  /** The process that serves this connection. */
  readonly backend: number;
}

type Place = Pick<ConnectionOptions, 'url' | 'schema'> & Pick<PostgresStorageOptions, 'password'>;

const OLDEST = { number: 140_000, name: '14' };
/** A busy pool in transaction mode may look like one in session mode once, by chance. */
const POOL_PROBES = 20;
const FORBIDDEN = '42501';

const FACTS = `
SELECT current_setting('server_version') AS version, current_setting('server_version_num')::int AS number, current_setting('fsync') = 'on' AS fsync,
  current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') IN ('on', 'remote_apply') AS replicated,
  pg_is_in_recovery() AS is_replica, current_setting('server_encoding') AS encoding, current_user AS "user", current_database() AS database,
  pg_backend_pid() AS backend`;

/** Of the tables and the sequence of schema $1: those that this user may not use as orchd does. */
const MISSING_RIGHTS = `
SELECT relname AS name FROM pg_class WHERE relnamespace = $1::regnamespace AND CASE relkind
  WHEN 'r' THEN NOT (has_table_privilege(oid, 'SELECT') AND has_table_privilege(oid, 'INSERT') AND has_table_privilege(oid, 'UPDATE')
    AND has_table_privilege(oid, 'DELETE'))
  WHEN 'S' THEN NOT (has_sequence_privilege(oid, 'SELECT') AND has_sequence_privilege(oid, 'USAGE') AND has_sequence_privilege(oid, 'UPDATE'))
  ELSE false END
ORDER BY relname`;

/**
 * For an opening: looks whether this server will do, makes the schema or brings it up to date where the user may, and says what is missing where
 * it may not.
 */
export function prepareSchema(place: Place): Promise<ServerFacts> {
  return onServer(place, async (client, facts) => {
    const { user, database } = facts;
    const { schema } = place;
    let version: number | null = null;
    try {
      version = await versionOf(client, schema);
      if (version !== MIGRATIONS.length) await migrate(client, schema);
      const { rows } = await client.query<{ name: string }>(MISSING_RIGHTS, [schema]);
      if (rows.length === 0) return { ...facts, sharesSessions: await sharesSessions(client, place, facts) };
    } catch (error) {
      if (sqlState(error) !== FORBIDDEN) throw error;
      if (version === null && !(await exists(client, schema))) {
        const remedy = `as a superuser: CREATE SCHEMA ${schema} AUTHORIZATION "${user}"`;
        throw unfit(`the database ${database} has no schema ${schema}, and the user ${user} may not make it; ${remedy}`);
      }
      if (version !== null && version !== MIGRATIONS.length) {
        const needs = `has version ${version}, this orchd needs ${MIGRATIONS.length}, and the user ${user} may not change it`;
        throw unfit(`the schema ${schema} ${needs}; as its owner: orchd postgres migrate`);
      }
    }
    throw unfit(`the user ${user} may not use all of the schema ${schema}; as its owner: orchd postgres migrate --grant ${user}`);
  });
}

/** Makes the schema or brings it up to date, and lets the role `grantTo` use it, with no right to change the tables themselves. */
export function migrateSchema(place: Place, grantTo?: string): Promise<SchemaMigration> {
  return onServer(place, async (client) => {
    const before = await migrate(client, place.schema, grantTo);
    return { before, after: MIGRATIONS.length };
  });
}

async function grant(client: pg.Client, schema: string, to: string): Promise<void> {
  // To a user that may not grant, PostgreSQL only gives a warning.
  const { rows } = await client.query(`SELECT FROM pg_class WHERE oid = $1::regclass AND pg_has_role(relowner, 'USAGE')`, [
    `${schema}.job`,
  ]);
  if (rows.length === 0) throw unfit(`only the owner of the tables of the schema ${schema} can grant their use`);
  const role = pg.escapeIdentifier(to);
  await client.query(`
GRANT USAGE ON SCHEMA ${schema} TO ${role};
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${schema} TO ${role};
GRANT SELECT, USAGE, UPDATE ON ALL SEQUENCES IN SCHEMA ${schema} TO ${role};
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ${schema} TO ${role};`);
}

/** The driver reads the files that the URL names here. */
function newClient(place: Place): pg.Client {
  try {
    return new pg.Client(clientConfig(place)).on('error', () => undefined); // the call that fails tells it
  } catch (error) {
    throw unfit(`the URL of PostgreSQL cannot be used: ${(error as Error).message}`);
  }
}

async function onServer<T>(place: Place, work: (client: pg.Client, facts: FactsRow) => Promise<T>): Promise<T> {
  const client = newClient(place);
  try {
    await client.connect();
    const { rows } = await client.query<FactsRow>(FACTS);
    const facts = rows[0]!;
    checkServer(facts);
    return await work(client, facts);
  } catch (error) {
    throw sqlState(error) === '' ? connectionError(error) : statementError(error);
  } finally {
    await client.end().catch(() => undefined);
  }
}

export function checkServer({ number, version, encoding, database, is_replica }: FactsRow): void {
  if (number < OLDEST.number) throw unfit(`PostgreSQL ${version} is too old: orchd needs ${OLDEST.name} or newer`);
  if (encoding !== 'UTF8') throw unfit(`the database ${database} has the encoding ${encoding}: orchd needs one with UTF8`);
  // A replica that is promoted soon, or an address that will lead to the primary.
  if (is_replica) throw connectionError(new Error('this server is a replica, which takes no writes'));
}

/**
 * Behind a pooler in transaction mode statements of one client go to several connections, which have neither what it prepared nor what it listens
 * to; and other clients would get its settings. There the transaction of a second client takes the connection that the first one has used.
 */
async function sharesSessions(client: pg.Client, place: Place, { backend }: FactsRow): Promise<boolean> {
  // A pooler makes up the number that a client gets at its start.
  if (backend === (client as unknown as { processID: number }).processID) return false;
  const backendOf = async (of: pg.Client): Promise<number> =>
    (await of.query<{ pid: number }>('SELECT pg_backend_pid() AS pid')).rows[0]!.pid;
  const other = newClient(place);
  await other.connect();
  try {
    for (let probe = 0; probe < POOL_PROBES; probe++) {
      await other.query('BEGIN');
      const isShared = (await backendOf(other)) === backend || (await backendOf(client)) !== backend;
      await other.query('ROLLBACK');
      if (isShared) return true;
    }
    return false;
  } finally {
    await other.end();
  }
}

/** In one transaction: a start that fails leaves nothing behind. Processes that start at the same time take turns. Resolves with the version before. */
async function migrate(client: pg.Client, schema: string, grantTo?: string): Promise<number | null> {
  // At a stricter level it would not see the schema that was made while it waited.
  await client.query('BEGIN ISOLATION LEVEL READ COMMITTED');
  try {
    await client.query(`SELECT pg_advisory_xact_lock(hashtextextended('orchd.schema', 0))`);
    const before = await versionOf(client, schema);
    if (before === null) await client.query(`CREATE SCHEMA ${schema}`);
    for (const step of MIGRATIONS.slice(before ?? 0)) await client.query(inSchema(step, schema));
    if (before !== MIGRATIONS.length) await client.query(inSchema(`UPDATE orchd.format SET version = ${MIGRATIONS.length}`, schema));
    if (grantTo !== undefined) await grant(client, schema, grantTo);
    await client.query('COMMIT');
    return before;
  } catch (error) {
    await client.query('ROLLBACK').catch(() => undefined);
    throw error;
  }
}

async function exists(client: pg.Client, schema: string): Promise<boolean> {
  return (await client.query(`SELECT FROM pg_namespace WHERE nspname = $1`, [schema])).rows.length > 0;
}

/** Null: there is no such schema. 0: it is empty. */
async function versionOf(client: pg.Client, schema: string): Promise<number | null> {
  if (!(await exists(client, schema))) return null;
  const { rows: tables } = await client.query<{ name: string }>(
    `SELECT relname AS name FROM pg_class WHERE relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1)`,
    [schema],
  );
  if (tables.length === 0) return 0;
  if (!tables.some(({ name }) => name === 'format'))
    throw unfit(`the schema ${schema} belongs to something else: it has tables, and none of orchd`);
  const { rows: formats } = await client.query<{ version: number }>(inSchema('SELECT version FROM orchd.format', schema));
  const version = formats[0]?.version;
  if (version === undefined) throw unfit(`the table ${schema}.format is empty: put back its one row, the version of the schema`);
  if (version <= MIGRATIONS.length) return version;
  throw unfit(`the schema ${schema} has version ${version}, of a newer orchd; this one knows ${MIGRATIONS.length}`);
}

function unfit(message: string): OrchdError {
  return new OrchdError('storage_unavailable', message);
}

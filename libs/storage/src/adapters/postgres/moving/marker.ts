/*
 * The marker of a schema whose jobs were moved. An idle producer has no connection, and `orchd.enqueue` needs no orchd process, so neither can be
 * detected. Triggers therefore reject their writes. The marker itself is the comment on the function of those triggers.
 */
import pg from 'pg';
import { MIGRATED_VERSIONS, migratedError, parseMarker, type MigratedMarker } from '../../../moving/storage-site.js';
import { inSchema } from '../connection/statement.sql.js';

/** The `application_name` of the connections that may use a marked schema. */
export const MOVER = 'orchd-migrate';

const GUARDED_TABLES = ['job', 'saved', 'schedule', 'paused', 'group_hold', 'group_override'];

const UNMARK = `
DROP FUNCTION IF EXISTS orchd.reject_migrated CASCADE;
UPDATE orchd.format SET version = version % ${MIGRATED_VERSIONS}`;

const guard = (table: string): string =>
  `CREATE TRIGGER reject_migrated BEFORE INSERT OR UPDATE OR DELETE ON orchd.${table} EXECUTE FUNCTION orchd.reject_migrated();`;

/** Creating a trigger waits for the transactions that have written to its table, so the export includes their jobs. */
const MARK = `
CREATE FUNCTION orchd.reject_migrated() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF current_setting('application_name') = '${MOVER}' THEN RETURN NULL; END IF;
  RAISE 'the schema % is marked MIGRATED, because orchd migrate has moved its jobs to another storage', TG_TABLE_SCHEMA;
END $$;
${GUARDED_TABLES.map(guard).join('\n')}
UPDATE orchd.format SET version = version + ${MIGRATED_VERSIONS}`;

export async function readMarker(client: pg.Client, schema: string): Promise<MigratedMarker | null> {
  const select = `SELECT obj_description(oid, 'pg_proc') AS text FROM pg_proc WHERE oid = to_regproc($1)`;
  const [row] = (await client.query<{ text: string }>(select, [`${schema}.reject_migrated`])).rows;
  return row === undefined ? null : parseMarker(row.text);
}

/** Implements `StorageSite.mark`. The caller closes the connection, which rolls back an unfinished transaction. */
export async function writeMarker(
  client: pg.Client,
  schema: string,
  marker: MigratedMarker | null,
  expected: MigratedMarker | null,
): Promise<boolean> {
  await client.query(`BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '5s'; SET LOCAL synchronous_commit = on`);
  await client.query(`LOCK TABLE ${schema}.job IN SHARE ROW EXCLUSIVE MODE`);
  if (JSON.stringify(await readMarker(client, schema)) !== JSON.stringify(expected)) return false;
  if (marker === null || expected === null) await client.query(inSchema(marker === null ? UNMARK : MARK, schema));
  if (marker !== null) await client.query(`COMMENT ON FUNCTION ${schema}.reject_migrated IS ${pg.escapeLiteral(JSON.stringify(marker))}`);
  await client.query('COMMIT');
  return true;
}

export async function assertNotMigrated(client: pg.Client, schema: string): Promise<void> {
  const marker = await readMarker(client, schema);
  if (marker === null) return;
  const { rows } = await client.query(`SELECT WHERE current_setting('application_name') = '${MOVER}'`);
  if (rows.length === 0) throw migratedError(`the schema ${schema}`, marker);
}

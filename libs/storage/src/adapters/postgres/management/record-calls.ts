import type { Clock, RecordChange, RecordQuery, SharedRecord } from '../../../contract/index.js';
import { RecordSweeper } from '../../../shared-rules/record-sweeper.js';
import type { Run } from '../connection/postgres-connections.js';
import { AWAIT_STANDBY, NOW, prepare, type Statement } from '../connection/statement.sql.js';

const IS_LIVE = `(record.expires_at IS NULL OR record.expires_at > ${NOW})`;

/** Lists up to $4 records of kind $1 whose names start with $2 and follow $3. Names are printable ASCII, so DEL sorts after them. */
const LIST_RECORDS = prepare('orchd_list_records', 'read').as(`
SELECT name, text, greatest(${NOW} - written_at, 0) AS "ageMs" FROM orchd.record
WHERE kind = $1 AND name >= greatest($2::text COLLATE "C", $3::text) AND name <> $3 AND name < $2 || chr(127) AND ${IS_LIVE}
ORDER BY name LIMIT $4`);

const IS_EXPECTED = `(NOT $4::boolean OR CASE WHEN ${IS_LIVE} THEN record.text END IS NOT DISTINCT FROM $5::text)`;

/**
 * Sets the record $2 of kind $1 to $3, or deletes it if $3 is null. If $4 is true, the stored text must be $5. $6 is the time to live, and $7
 * is whether the commit waits for the disk. At most one of the three writes applies.
 */
const CHANGE_RECORD = prepare('orchd_change_record', 'write').as(`
WITH written AS (
  INSERT INTO orchd.record SELECT $1::text, $2::text, $3::text, ${NOW}, ${NOW} + $6::bigint WHERE $3 IS NOT NULL AND $5::text IS NULL
  ON CONFLICT (kind, name) DO UPDATE SET text = excluded.text, written_at = excluded.written_at, expires_at = excluded.expires_at
  WHERE ${IS_EXPECTED} RETURNING name
),
replaced AS (
  UPDATE orchd.record SET text = $3, written_at = ${NOW}, expires_at = ${NOW} + $6
  WHERE kind = $1 AND name = $2 AND $3 IS NOT NULL AND $5 IS NOT NULL AND ${IS_EXPECTED} RETURNING name
),
deleted AS (DELETE FROM orchd.record WHERE kind = $1 AND name = $2 AND $3 IS NULL AND ${IS_EXPECTED} RETURNING name)
SELECT EXISTS (TABLE written UNION ALL TABLE replaced UNION ALL TABLE deleted) OR (
    $3 IS NULL AND $5 IS NULL AND NOT ($4 AND EXISTS (SELECT FROM orchd.record WHERE kind = $1 AND name = $2 AND ${IS_LIVE}))
  ) AS changed,
  CASE WHEN NOT $7::boolean THEN set_config('synchronous_commit', 'off', true) END, ${AWAIT_STANDBY}`);

/** The limit keeps a sweep below the statement timeout, even if the records are large. */
const RECORDS_PER_SWEEP = 2000;

const SWEEP_RECORDS: Statement = {
  lane: 'scan',
  text: `
WITH deleted AS (
  DELETE FROM orchd.record WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM orchd.record WHERE expires_at <= (SELECT ${NOW}) LIMIT ${RECORDS_PER_SWEEP} FOR UPDATE SKIP LOCKED
  )) RETURNING 1
)
SELECT count(*) = ${RECORDS_PER_SWEEP} AS has_more FROM deleted`,
};

/** Reads and changes shared records (R32). */
export class RecordCalls {
  readonly #sweeper: RecordSweeper;

  constructor(
    private readonly run: Run,
    clock: Clock,
  ) {
    this.#sweeper = new RecordSweeper(clock, async () => (await run<{ has_more: boolean }>(SWEEP_RECORDS))[0]!.has_more);
  }

  list(kind: string, { prefix, after, limit }: Required<RecordQuery>): Promise<SharedRecord[]> {
    return this.run<SharedRecord>(LIST_RECORDS, [kind, prefix, after, limit]);
  }

  async change({ kind, name, text, expected, ttlMs, durable = false }: RecordChange): Promise<boolean> {
    const values = [kind, name, text, expected !== undefined, expected ?? null, ttlMs ?? null, durable];
    const [row] = await this.run<{ changed: boolean }>(CHANGE_RECORD, values);
    if (ttlMs !== undefined) this.#sweeper.onChange(durable ? ttlMs : 0);
    return row!.changed;
  }

  close(): void {
    this.#sweeper.stop();
  }
}

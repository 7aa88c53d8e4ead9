import { NOW, prepare } from '../connection/statement.sql.js';

export const FINISHED = `state IN ('done', 'cancelled')`;
export const DEAD = `state = 'dead'`;
/** Waiting claims poll much more often than this, so they do not miss a job that is due later. */
const LOOK_AHEAD_MS = 60_000;

const writersOf = (relations: string): string => `ARRAY(SELECT DISTINCT writer FROM locks WHERE relation IN (${relations}))`;

/**
 * Reads the sequence and the clock, and then lists the transactions that may still commit an earlier value of either. A statement locks the
 * job table before it runs, and `nextval` locks the sequence. Both locks are released only after the commit has become visible. A prepared
 * transaction is labelled, because it gets a new id.
 */
export const WRITERS = prepare('orchd_writers', 'worker').as(`
WITH point AS MATERIALIZED (SELECT last_value AS tick, ${NOW} AS at FROM orchd.tick),
locks AS MATERIALIZED (
  SELECT relation, CASE WHEN pid IS NULL THEN 'prepared ' ELSE '' END || virtualtransaction AS writer FROM pg_locks
  WHERE mode = 'RowExclusiveLock' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
)
SELECT point.*, pg_postmaster_start_time()::text AS server, ${writersOf(`'orchd.job'::regclass, 'orchd.tick'::regclass`)} AS writers,
  ${writersOf(`'orchd.hint'::regclass`)} AS hint_writers
FROM point`);

/** Selects `columns` of the active jobs. Each has one of the epochs in the array `bookmarks`, or an epoch that is greater than the last one. */
export function activeJobs(columns: string, bookmarks: string, rest = 'OFFSET 0'): string {
  return `unnest(${bookmarks}::bigint[]) WITH ORDINALITY AS bookmarks (bookmark, ordinal), LATERAL (
    SELECT ${columns} FROM orchd.job WHERE state = 'active'
      AND epoch BETWEEN bookmark AND CASE ordinal WHEN cardinality(${bookmarks}) THEN ${Number.MAX_SAFE_INTEGER} ELSE bookmark END ${rest}
  ) AS active`;
}

/** Starting from the bookmarks $1 to $5, finds the first live entry of each index and all active epochs. */
export const HEADS = prepare('orchd_heads', 'worker').as(`
SELECT ${nextRunAt('$1')} AS delayed,
  (SELECT id FROM orchd.hint WHERE id >= $2::bigint ORDER BY id LIMIT 1) AS hint,
  (SELECT turn FROM orchd.job WHERE ${FINISHED} AND turn >= $3::bigint ORDER BY turn LIMIT 1) AS finished,
  (SELECT turn FROM orchd.job WHERE ${DEAD} AND turn >= $4::bigint ORDER BY turn LIMIT 1) AS dead,
  (SELECT coalesce(json_agg(epoch ORDER BY epoch), '[]') FROM ${activeJobs('epoch', '$5')})::text AS epochs`);

/**
 * The due time of the next delayed job or held group, if that is within a minute. `bookmark` is the time from which to scan. Jobs that waited for a group or
 * for children leave their dead entries far in the future, and the limit keeps the scan from walking through them.
 */
export function nextRunAt(bookmark: string): string {
  const isNear = `BETWEEN ${bookmark}::bigint AND (SELECT ${NOW} + ${LOOK_AHEAD_MS})`;
  const job = `(SELECT run_at FROM orchd.job WHERE state = 'delayed' AND run_at ${isNear} ORDER BY run_at LIMIT 1)`;
  const group = `(SELECT wake_at FROM orchd.group_hold WHERE wake_at ${isNear} ORDER BY wake_at LIMIT 1)`;
  return `least(${job}, ${group})`;
}

/** Whether there is a hint that no process is about to reconcile. `bookmark` is the id from which to scan. */
export function hasUnattendedHint(bookmark: string): string {
  return `(SELECT id FROM orchd.hint WHERE NOT attended AND id >= ${bookmark}::bigint ORDER BY id LIMIT 1) IS NOT NULL`;
}

import { LIMITS } from '../../../contract/index.js';
import { NOW } from './clock.js';
import { JOB_COLUMNS, type Statement } from './statement.js';

/**
 * Hands out ready jobs: $1 queue, $2 limit, $3 lease in ms, $4 holder, $5 types or null, $6 whether due jobs have been promoted for this claim.
 * Always has a row: `until_due` is the time until the next delayed job. When it has passed, nothing is handed out before PROMOTE has run.
 * `contended` says that there are jobs, and that other claims are just taking them.
 */
export const CLAIM: Statement = {
  name: 'orchd_claim',
  text: `
WITH RECURSIVE due AS MATERIALIZED (
  SELECT (SELECT min(run_at) FROM orchd.job WHERE state = 'delayed') - ${NOW} AS until_due
),
allowed AS MATERIALIZED (
  SELECT until_due FROM due WHERE ($6 OR coalesce(until_due, 1) > 0) AND NOT EXISTS (SELECT FROM orchd.paused WHERE queue = $1)
),
-- The types that have ready jobs: one step in the index for each, however many jobs there are.
waiting (type) AS (
  SELECT (SELECT min(type) FROM orchd.job WHERE state = 'ready' AND queue = $1) FROM allowed
  UNION ALL
  SELECT (SELECT min(type) FROM orchd.job WHERE state = 'ready' AND queue = $1 AND type > waiting.type) FROM waiting WHERE type IS NOT NULL
),
-- How many jobs of each type are among the first.
share AS MATERIALIZED (
  SELECT type, count(*) AS jobs FROM (
    SELECT first.type FROM waiting, LATERAL (
      SELECT job.type, priority, turn FROM orchd.job WHERE state = 'ready' AND queue = $1 AND job.type = waiting.type
      ORDER BY priority DESC, turn LIMIT $2
    ) AS first
    WHERE $5::text[] IS NULL OR waiting.type = ANY ($5)
    ORDER BY priority DESC, turn LIMIT $2
  ) AS firsts GROUP BY type
),
-- Steps over jobs that another claim has locked.
picked AS MATERIALIZED (
  SELECT next.id FROM share, LATERAL (
    SELECT id FROM orchd.job WHERE state = 'ready' AND queue = $1 AND job.type = share.type
    ORDER BY priority DESC, turn LIMIT share.jobs FOR UPDATE SKIP LOCKED
  ) AS next
),
job AS (
  UPDATE orchd.job SET state = 'active', epoch = nextval('orchd.tick'), starts = starts + 1, started_at = ${NOW}, lease_until = ${NOW} + $3::bigint,
    holder = $4, progress = NULL, settle = NULL
  FROM picked WHERE job.id = picked.id RETURNING job.*
)
SELECT due.until_due, EXISTS (SELECT FROM share) AS contended, ${JOB_COLUMNS}
FROM due LEFT JOIN job ON true ORDER BY job.priority DESC, job.turn`,
};

/**
 * Due jobs join the ready ones in the order of their instants (R10). Claims take turns at this, before they look: one that waited at the rows
 * would keep those locked that the other has made ready, and CLAIM would step over them.
 */
export const PROMOTE: Statement = {
  text: `
SELECT pg_advisory_xact_lock(hashtextextended('orchd.promote', 0));
WITH due AS MATERIALIZED (
  SELECT id FROM orchd.job WHERE state = 'delayed' AND run_at <= (SELECT ${NOW}) ORDER BY run_at, turn LIMIT ${LIMITS.promote} FOR UPDATE
),
promoted AS MATERIALIZED (SELECT id, nextval('orchd.tick') AS turn FROM due)
UPDATE orchd.job SET state = 'ready', turn = promoted.turn FROM promoted WHERE job.id = promoted.id`,
};

/** This process waits for jobs of $1 and is to be told of new ones for the next $3 ms. */
export const WAIT: Statement = {
  name: 'orchd_wait',
  text: `
INSERT INTO orchd.idle (queue, process, until) VALUES ($1, $2, ${NOW} + $3::bigint)
ON CONFLICT (queue, process) DO UPDATE SET until = excluded.until`,
};

/**
 * A small write by process $1, which also deletes what processes that are gone have left. Being unlogged it needs no standby, so `stalled` says
 * whether other commits have waited for one for seconds.
 */
export const PROBE: Statement = {
  name: 'orchd_probe',
  text: `
WITH written AS (
  INSERT INTO orchd.idle (queue, process, until) VALUES ('', $1, ${NOW}) ON CONFLICT (queue, process) DO UPDATE SET until = excluded.until
),
gone AS (
  DELETE FROM orchd.idle WHERE (queue, process) IN (
    SELECT queue, process FROM orchd.idle WHERE process <> $1 AND until < ${NOW} - 3600000 FOR UPDATE SKIP LOCKED
  )
)
SELECT EXISTS (
  SELECT FROM pg_stat_activity
  WHERE wait_event = 'SyncRep' AND application_name = current_setting('application_name') AND query_start < clock_timestamp() - interval '3s'
) AS stalled`,
};

/** Claims with a rate take turns, queue by queue, until their transactions end. */
export const LOCK_RATE: Statement = {
  name: 'orchd_lock_rate',
  text: `SELECT pg_advisory_xact_lock(hashtextextended('orchd.rate ' || $1, 0))`,
};

/** How many jobs of queue $1 may start now when $2 may in $3 ms, and when there is room again. */
export const RATE_ROOM: Statement = {
  name: 'orchd_rate_room',
  text: `
WITH clock AS MATERIALIZED (SELECT ${NOW} AS now),
old AS (
  DELETE FROM orchd.handed_out WHERE queue = $1 AND at <= (SELECT now FROM clock) - (SELECT max(per_ms) FROM orchd.handed_out WHERE queue = $1)
),
recent AS (
  SELECT at, sum(jobs) OVER () AS total, sum(jobs) OVER (ORDER BY at) AS up_to_here
  FROM orchd.handed_out WHERE queue = $1 AND at > (SELECT now FROM clock) - $3::bigint
)
SELECT ($2::int - coalesce(max(total), 0))::int AS room,
  (min(at) FILTER (WHERE total - up_to_here < $2::int) + $3::bigint - (SELECT now FROM clock))::int AS until_room
FROM recent`,
};

export const RATE_USED: Statement = {
  name: 'orchd_rate_used',
  text: `INSERT INTO orchd.handed_out (queue, at, jobs, per_ms) VALUES ($1, $2, $3, $4)`,
};

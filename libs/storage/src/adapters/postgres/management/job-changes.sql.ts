import { AWAIT_STANDBY, matches, NOTIFIED, notifyWaiting, NOW, prepare, sinceVersion2 } from '../connection/statement.sql.js';
import type { Statement } from '../connection/statement.sql.js';
import { IS_COMPOSED } from '../delivery/settle.sql.js';
import { JOB_COLUMNS } from '../schema/row-codec.js';

/** An operator's action on the jobs whose ids are in $1. Each job must be in one of its states in $2. Other jobs return no row. */
export interface JobChange {
  /** Skips locked jobs, so it cannot deadlock. */
  readonly batch: Statement;
  /** Waits up to $3 for a locked job. */
  readonly single: Statement;
}

interface ChangeOptions {
  /** CTEs that change the jobs in `held`, and define `job` and `notified`. */
  readonly change: string;
  readonly lock?: 'UPDATE' | 'NO KEY UPDATE';
  readonly where?: string;
}

const IS_NOT_EMPTIED = sinceVersion2('job.emptied IS NULL', 'true');
const IS_HELD = matches('job.id', 'held.id');

function changeJobs(name: string, { change, lock = 'NO KEY UPDATE', where = 'true' }: ChangeOptions): JobChange {
  const text = (timeout: string, onLocked: string): string => `
WITH locked AS MATERIALIZED (
  SELECT job.id, job.epoch, job.state, job.cancel_requested
  FROM ${timeout}unnest($1::text[], $2::text[]) WITH ORDINALITY AS call (id, states, place)
  JOIN orchd.job ON ${matches('job.id', 'call.id')} AND strpos(call.states, job.state) > 0 AND ${where}
  ORDER BY place FOR ${lock} OF job ${onLocked}
),
held AS MATERIALIZED (SELECT *, nextval('orchd.tick') AS turn, ${NOW} AS now FROM locked),
${change}
SELECT ${JOB_COLUMNS}, ${IS_COMPOSED}, ${NOTIFIED} FROM job`;
  const timeout = `(SELECT set_config('lock_timeout', $3, true) OFFSET 0) AS timeout, `;
  return {
    batch: { name: `orchd_${name}_all`, lane: 'write', text: text('', 'SKIP LOCKED') },
    single: { name: `orchd_${name}`, lane: 'write', text: text(timeout, '') },
  };
}

/** The holder of a lease is notified once. */
export const CANCEL = changeJobs('cancel', {
  change: `
job AS (
  UPDATE orchd.job SET
    cancel_requested = job.state = 'active',
    state = CASE job.state WHEN 'active' THEN 'active' ELSE 'cancelled' END,
    finished_at = CASE job.state WHEN 'active' THEN NULL ELSE now END,
    turn = held.turn, settle = NULL
  FROM held WHERE ${IS_HELD} RETURNING job.*
),
notified AS (SELECT pg_notify('orchd.jobs', 'cancel ' || id || ' ' || epoch) FROM held WHERE state = 'active' AND NOT cancel_requested)`,
});

export const PROMOTE_EARLY = changeJobs('promote', {
  change: `
job AS (UPDATE orchd.job SET state = 'ready', turn = held.turn FROM held WHERE ${IS_HELD} RETURNING job.*),
${notifyWaiting('job')}`,
});

/** The time until which a redriven parent waits for its children again, or null. The handler of a started job repeats its own wait (R28). */
const WAITS_UNTIL = `CASE WHEN job.started_at IS NULL AND coalesce(job.real_run_at, job.run_at) > now AND (
    SELECT true FROM orchd.job AS child
    WHERE child.parent = job.id AND child.parent_created_at = job.created_at AND child.finished_at IS NULL ORDER BY child.id DESC LIMIT 1
  ) THEN coalesce(job.real_run_at, job.run_at) END`;

/** A cancelled job still has the columns of its last wait, and would take its unique key back if it never started. */
export const REDRIVE = changeJobs('redrive', {
  where: IS_NOT_EMPTIED,
  change: `
plan AS MATERIALIZED (
  SELECT held.id, held.turn, now, ${sinceVersion2(WAITS_UNTIL, 'NULL::bigint')} AS waits_until FROM held JOIN orchd.job ON ${IS_HELD}
),
job AS (
  UPDATE orchd.job SET state = CASE WHEN waits_until IS NULL THEN 'ready' ELSE 'delayed' END, run_at = coalesce(waits_until, now),
    turn = plan.turn, finished_at = NULL, finished_since = NULL, settle = NULL,
    ${sinceVersion2(`waits_for = CASE WHEN waits_until IS NOT NULL THEN 'children' END, real_run_at = NULL, unique_key = NULL,`)}
    cancel_requested = false, starts = 0, attempts = 0, requeues = 0, releases = 0
  FROM plan WHERE ${matches('job.id', 'plan.id')} RETURNING job.*
),
${notifyWaiting('job')}`,
});

/** For an unfinished job, this writes the outcome and the hints that the trigger writes for a cancellation (R28). */
const AS_CANCELLED = `
outcomes AS (
  INSERT INTO orchd.saved SELECT parent, parent_created_at, 'outcomes', id, 'cancelled' FROM job WHERE parent IS NOT NULL AND finished_at IS NULL
  ON CONFLICT ON CONSTRAINT saved_pkey DO UPDATE SET state = excluded.state, text = NULL, omitted = false
),
hinted AS (
  INSERT INTO orchd.hint (kind, scope, subject)
  SELECT 'group', queue, grp FROM job WHERE grp IS NOT NULL AND finished_at IS NULL
  UNION SELECT 'job', parent_created_at::text, parent FROM job WHERE parent IS NOT NULL AND finished_at IS NULL
),`;

export const DELETE = changeJobs('delete', {
  lock: 'UPDATE',
  change: `
job AS (DELETE FROM orchd.job USING held WHERE ${IS_HELD} RETURNING job.*),${sinceVersion2(AS_CANCELLED)}
notified AS (SELECT)`,
});

const WAITS_FOR = sinceVersion2('job.waits_for', 'NULL::text');
/** Once it is delayed, such a job would count as the holder of the only slot (R19). */
const WOULD_TAKE_SLOT = `$6::bigint > ${NOW} AND job.waits_for = 'group' AND job.grp_limit = 1 AND job.started_at IS NOT NULL`;

/**
 * Sets the payload ($4), the priority ($5) and the run time ($6) of a job, unless they are null (R29). A job that waits for its unique key
 * keeps waiting, and becomes due at its new time afterwards.
 */
export const UPDATE = changeJobs('update', {
  where: `${IS_NOT_EMPTIED} AND ${sinceVersion2(`(${WOULD_TAKE_SLOT}) IS NOT TRUE`, 'true')}`,
  change: `
plan AS MATERIALIZED (
  SELECT held.id, held.turn, greatest($6::bigint, now) AS due, is_queued AND $6 > now AS is_snoozed,
    is_queued AND $5::smallint <> job.priority AS is_moved, is_timed AND $6 > now AS is_postponed, is_timed AND $6 <= now AS is_promoted
  FROM held JOIN orchd.job ON ${IS_HELD},
    LATERAL (SELECT job.state = 'ready' OR (job.state = 'delayed' AND ${WAITS_FOR} IS NOT DISTINCT FROM 'group') AS is_queued) AS queued,
    LATERAL (SELECT job.state = 'delayed' AND coalesce(${WAITS_FOR}, '') NOT IN ('group', 'key') AS is_timed) AS timed
),
job AS (
  UPDATE orchd.job SET payload = coalesce($4::text, payload), priority = coalesce($5, priority),
    state = CASE WHEN is_snoozed THEN 'delayed' WHEN is_promoted THEN 'ready' ELSE state END,
    run_at = CASE WHEN is_snoozed OR is_postponed OR is_promoted THEN due ELSE run_at END,
    ${sinceVersion2(`waits_for = CASE WHEN is_snoozed THEN NULL ELSE waits_for END,
    real_run_at = CASE WHEN is_snoozed THEN NULL WHEN waits_for = 'key' AND $6 IS NOT NULL THEN due ELSE real_run_at END,`)}
    turn = CASE WHEN is_snoozed OR is_moved OR is_postponed OR is_promoted THEN plan.turn ELSE job.turn END
  FROM plan WHERE ${matches('job.id', 'plan.id')} RETURNING job.*
),
${notifyWaiting('job WHERE $6 IS NOT NULL')}`,
}).single;

/** Reads the jobs in $1, in order to report that a change was already made or cannot be made. */
export const GET_REPLICATED = prepare('orchd_get_replicated', 'write').as(`
SELECT ${JOB_COLUMNS}, ${AWAIT_STANDBY} FROM orchd.job WHERE id = ANY ($1::text[])`);

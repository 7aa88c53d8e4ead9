import { LIMITS } from '../../../contract/index.js';
import { JOB_COLUMNS } from '../row-codec.js';
import { NOW } from './clock.js';
import { IS_COMPOSED } from './settle.js';
import { AWAIT_STANDBY, hasState, NOTIFIED, notifyWaiting, type Statement } from './statement.js';

/** Returns no row if the job has finished or does not exist. The lease holder is notified once. $2 is how long to wait for a locked row. */
export const CANCEL: Statement = {
  name: 'orchd_cancel',
  lane: 'write',
  text: `
WITH before AS MATERIALIZED (
  SELECT id, epoch, state, cancel_requested FROM (SELECT set_config('lock_timeout', $2, true) OFFSET 0) AS timeout, orchd.job
  WHERE id = $1 AND state IN ('delayed', 'ready', 'active') FOR NO KEY UPDATE OF job
),
job AS (
  UPDATE orchd.job SET
    cancel_requested = job.state = 'active',
    state = CASE job.state WHEN 'active' THEN 'active' ELSE 'cancelled' END,
    finished_at = CASE job.state WHEN 'active' THEN NULL ELSE ${NOW} END,
    turn = nextval('orchd.tick'),
    settle = NULL
  FROM before WHERE job.id = $1 AND job.id = before.id RETURNING job.*
),
notified AS (SELECT pg_notify('orchd.jobs', 'cancel ' || id || ' ' || epoch) FROM before WHERE state = 'active' AND NOT cancel_requested)
SELECT ${JOB_COLUMNS}, ${IS_COMPOSED}, ${NOTIFIED} FROM job`,
};

/** Returns no row unless the job is delayed. */
export const PROMOTE_ONE: Statement = {
  name: 'orchd_promote_one',
  lane: 'write',
  text: `
WITH job AS (UPDATE orchd.job SET state = 'ready', turn = nextval('orchd.tick') WHERE id = $1 AND ${hasState('delayed')} RETURNING *),
${notifyWaiting('job')}
SELECT ${JOB_COLUMNS}, ${IS_COMPOSED}, ${NOTIFIED} FROM job`,
};

/** Reads a job in order to report that a change was already made. */
export const GET_REPLICATED: Statement = {
  name: 'orchd_get_replicated',
  lane: 'write',
  text: `SELECT ${JOB_COLUMNS}, ${AWAIT_STANDBY} FROM orchd.job WHERE id = $1`,
};

/** Returns no row unless the job is dead. */
export const REDRIVE: Statement = {
  name: 'orchd_redrive',
  lane: 'write',
  text: `
WITH job AS (
  UPDATE orchd.job SET state = 'ready', turn = nextval('orchd.tick'), run_at = ${NOW}, finished_at = NULL, finished_since = NULL, settle = NULL,
    starts = 0, attempts = 0, requeues = 0, releases = 0
  WHERE id = $1 AND ${hasState('dead')} RETURNING *
),
${notifyWaiting('job')}
SELECT ${JOB_COLUMNS}, ${IS_COMPOSED}, ${NOTIFIED} FROM job`,
};

/** Returns no row unless the job has finished. $2 is how long to wait for an open transaction that has saved a step of the job. */
export const FORGET: Statement = {
  name: 'orchd_forget',
  lane: 'write',
  text: `
DELETE FROM orchd.job USING (SELECT set_config('lock_timeout', $2, true) OFFSET 0) AS timeout
WHERE id = $1 AND state IN ('done', 'dead', 'cancelled') RETURNING ${JOB_COLUMNS}`,
};

/** $1 is keepFinishedMs, $2 keepFinished and $3 keepDeadMs. For each, 0 means no limit (R16). Locked jobs are skipped. */
export const PRUNE: Statement = {
  lane: 'scan',
  text: `
WITH clock AS MATERIALIZED (SELECT ${NOW} AS now),
finished AS (
  SELECT id, coalesce(finished_since, finished_at) AS since, row_number() OVER (ORDER BY turn) AS place
  FROM orchd.job WHERE state IN ('done', 'cancelled') ORDER BY turn LIMIT ${LIMITS.prune}
),
old AS MATERIALIZED (
  (SELECT id FROM finished, clock
  WHERE ($1::bigint > 0 AND since < now - $1) OR
    ($2::bigint > 0 AND place <= (SELECT count(*) FROM orchd.job WHERE state IN ('done', 'cancelled')) - $2))
  UNION ALL
  (SELECT id FROM orchd.job, clock WHERE state = 'dead' AND $3::bigint > 0 AND coalesce(finished_since, finished_at) < now - $3 ORDER BY turn LIMIT ${LIMITS.prune})
  LIMIT ${LIMITS.prune}
)
DELETE FROM orchd.job WHERE ctid = ANY (ARRAY(
  SELECT ctid FROM orchd.job WHERE id = ANY (ARRAY(SELECT id FROM old)) AND finished_at IS NOT NULL FOR UPDATE SKIP LOCKED
)) RETURNING id`,
};

/** `paused` is false if the limit on paused queues has been reached. */
export const PAUSE: Statement = {
  name: 'orchd_pause',
  lane: 'write',
  text: `
WITH inserted AS (
  INSERT INTO orchd.paused (queue) SELECT $1 WHERE (SELECT count(*) FROM orchd.paused) < ${LIMITS.pausedQueues}
  ON CONFLICT DO NOTHING RETURNING queue
)
SELECT EXISTS (SELECT FROM inserted) OR EXISTS (SELECT FROM orchd.paused WHERE queue = $1) AS paused, ${AWAIT_STANDBY}`,
};

export const RESUME: Statement = {
  name: 'orchd_resume',
  lane: 'write',
  text: `
WITH resumed AS (DELETE FROM orchd.paused WHERE queue = $1 RETURNING queue),
${notifyWaiting('resumed')}
SELECT ${NOTIFIED}, ${AWAIT_STANDBY}`,
};

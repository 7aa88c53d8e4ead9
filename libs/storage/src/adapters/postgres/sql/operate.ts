import { LIMITS } from '../../../contract/index.js';
import { NOW } from './clock.js';
import { JOB_COLUMNS, tellWaiting, type Statement } from './statement.js';

/** No row: the job is over, or there is none. The process that holds the lease is told, once. $2 is how long it waits for a locked row. */
export const CANCEL: Statement = {
  name: 'orchd_cancel',
  text: `
WITH before AS MATERIALIZED (
  SELECT id, epoch, state, cancel_requested FROM (SELECT set_config('lock_timeout', $2, true) OFFSET 0) AS patience, orchd.job
  WHERE id = $1 AND state IN ('delayed', 'ready', 'active') FOR UPDATE OF job
),
job AS (
  UPDATE orchd.job SET
    cancel_requested = job.state = 'active',
    state = CASE job.state WHEN 'active' THEN 'active' ELSE 'cancelled' END,
    finished_at = CASE job.state WHEN 'active' THEN NULL ELSE ${NOW} END,
    turn = nextval('orchd.tick'),
    settle = NULL
  FROM before WHERE job.id = before.id RETURNING job.*
),
told AS (SELECT pg_notify('orchd.jobs', 'cancel ' || id || ' ' || epoch) FROM before WHERE state = 'active' AND NOT cancel_requested)
SELECT ${JOB_COLUMNS}, (SELECT count(*) FROM told) FROM job`,
};

/** No row: the job is not delayed. */
export const PROMOTE_ONE: Statement = {
  name: 'orchd_promote_one',
  text: `
WITH job AS (UPDATE orchd.job SET state = 'ready', turn = nextval('orchd.tick') WHERE id = $1 AND state = 'delayed' RETURNING *),
${tellWaiting('job')}
SELECT ${JOB_COLUMNS}, (SELECT count(*) FROM told) FROM job`,
};

/** No row: the job is not dead. */
export const REDRIVE: Statement = {
  name: 'orchd_redrive',
  text: `
WITH job AS (
  UPDATE orchd.job SET state = 'ready', turn = nextval('orchd.tick'), run_at = ${NOW}, finished_at = NULL, finished_since = NULL, settle = NULL,
    starts = 0, attempts = 0, requeues = 0, releases = 0
  WHERE id = $1 AND state = 'dead' RETURNING *
),
${tellWaiting('job')}
SELECT ${JOB_COLUMNS}, (SELECT count(*) FROM told) FROM job`,
};

/** No row: the job is not over. */
export const FORGET: Statement = {
  name: 'orchd_forget',
  text: `DELETE FROM orchd.job WHERE id = $1 AND state IN ('done', 'dead', 'cancelled') RETURNING ${JOB_COLUMNS}`,
};

/** $1 keepFinishedMs, $2 keepFinished, $3 keepDeadMs; 0 is no limit (R16). */
export const PRUNE: Statement = {
  name: 'orchd_prune',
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
DELETE FROM orchd.job USING old WHERE job.id = old.id AND job.state IN ('done', 'dead', 'cancelled') RETURNING job.id`,
};

/** Says whether the queue is paused now: not when too many are. */
export const PAUSE: Statement = {
  name: 'orchd_pause',
  text: `
WITH made AS (
  INSERT INTO orchd.paused (queue) SELECT $1 WHERE (SELECT count(*) FROM orchd.paused) < ${LIMITS.pausedQueues}
  ON CONFLICT DO NOTHING RETURNING queue
)
SELECT EXISTS (SELECT FROM made) OR EXISTS (SELECT FROM orchd.paused WHERE queue = $1) AS paused`,
};

export const RESUME: Statement = {
  name: 'orchd_resume',
  text: `
WITH resumed AS (DELETE FROM orchd.paused WHERE queue = $1 RETURNING queue),
${tellWaiting('resumed')}
SELECT count(*) FROM told`,
};

import type { JobState } from '../../../contract/index.js';
import { JOB_COLUMNS } from '../row-codec.js';
import { NEVER } from './composition-schema.js';
import { sinceVersion2, type Statement } from './statement.js';

/** Counts the children of `job` by state, as JSON, or is null if there are none. A child that is open again is not counted by its old outcome. */
const CHILD_COUNTS = `(
  SELECT json_object_agg(state, jobs) FROM (
    SELECT state, count(*) AS jobs FROM (
      SELECT CASE WHEN bool_or(state IS NULL) THEN 'open' ELSE min(state) END AS state FROM (
        SELECT name, state FROM orchd.saved WHERE job_id = job.id AND job_created_at = job.created_at AND kind = 'outcomes'
        UNION ALL
        SELECT id, NULL FROM orchd.job AS child WHERE parent = job.id AND parent_created_at = job.created_at AND finished_at IS NULL
      ) AS entry GROUP BY name
    ) AS child GROUP BY state
  ) AS counted
)`;

export const GET: Statement = {
  name: 'orchd_get',
  lane: 'read',
  text: `SELECT ${JOB_COLUMNS}, ${sinceVersion2(CHILD_COUNTS, 'NULL')} AS children FROM orchd.job WHERE id = $1`,
};

/** Omits the payload and the result if $6 is true. */
const LISTED = JOB_COLUMNS.replace('job.payload', `CASE WHEN $6 THEN '' ELSE job.payload END AS payload`).replace(
  'job.result',
  'CASE WHEN $6 THEN NULL ELSE job.result END AS result',
);

/** $1 is the cursor, $2 the state, $3 the queue and $4 the type, and each may be null. $5 is the limit. */
const list = (after: '>' | '<', order: 'ASC' | 'DESC'): string => `
SELECT ${LISTED}
FROM orchd.job
WHERE ($1::text IS NULL OR id ${after} $1) AND ($2::text IS NULL OR state = $2) AND ($3::text IS NULL OR queue = $3) AND ($4::text IS NULL OR type = $4)
ORDER BY id ${order} LIMIT $5`;

export const LIST: Statement = {
  lane: 'scan',
  text: list('>', 'ASC'),
};
export const LIST_DOWN: Statement = {
  lane: 'scan',
  text: list('<', 'DESC'),
};

/** Lists the most recently finished jobs first. $1 and $2 are the cursor's turn and id. The state is a literal, so that its index is used. */
const listEnded = (state: JobState): Statement => ({
  lane: 'scan',
  text: `
SELECT ${LISTED}, turn FROM orchd.job
WHERE state = '${state}' AND turn <= $1 AND (turn, id) < ($1, $2) AND ($3::text IS NULL OR queue = $3) AND ($4::text IS NULL OR type = $4)
ORDER BY turn DESC, id DESC LIMIT $5`,
});

/** Right after an incident, the planner still expects few dead jobs and would sort them all for each page (`npm run bench -- dashboard`). */
export const BY_INDEX: Statement = {
  lane: 'scan',
  text: `SELECT set_config('enable_sort', 'off', true)`,
};

export const LIST_ENDED = { done: listEnded('done'), dead: listEnded('dead'), cancelled: listEnded('cancelled') };

const IS_PARKED = sinceVersion2(`state = 'delayed' AND run_at = ${NEVER} AND waits_for IS NOT DISTINCT FROM 'group'`, 'false');

const groups = (where: string): string => `
SELECT queue, type, state, count(*) AS jobs, count(*) FILTER (WHERE ${IS_PARKED}) AS parked, min(run_at) AS "oldestAt"
FROM orchd.job WHERE ${where} GROUP BY queue, type, state`;

/** Reads the whole table. */
export const COUNT_ALL: Statement = {
  lane: 'scan',
  text: groups('true'),
};
export const COUNT_BUSY: Statement = {
  lane: 'scan',
  text: [`state = 'ready'`, `state = 'active'`, IS_PARKED].map(groups).join(' UNION ALL '),
};

export const PAUSED: Statement = {
  name: 'orchd_paused',
  lane: 'read',
  text: `SELECT queue FROM orchd.paused`,
};

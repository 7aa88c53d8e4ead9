import type { JobState } from '../../../contract/index.js';
import { JOB_COLUMNS, type Statement } from './statement.js';

export const GET: Statement = { name: 'orchd_get', text: `SELECT ${JOB_COLUMNS} FROM orchd.job WHERE id = $1` };

/** Without payload and result where $6 says so. */
const LISTED = JOB_COLUMNS.replace('job.payload', `CASE WHEN $6 THEN '' ELSE job.payload END AS payload`).replace(
  'job.result',
  'CASE WHEN $6 THEN NULL ELSE job.result END AS result',
);

/** $1 cursor, $2 state, $3 queue, $4 type, each or null; $5 limit, $6 brief. */
const list = (behind: '>' | '<', order: 'ASC' | 'DESC'): string => `
SELECT ${LISTED}
FROM orchd.job
WHERE ($1::text IS NULL OR id ${behind} $1) AND ($2::text IS NULL OR state = $2) AND ($3::text IS NULL OR queue = $3) AND ($4::text IS NULL OR type = $4)
ORDER BY id ${order} LIMIT $5`;

export const LIST: Statement = { name: 'orchd_list', text: list('>', 'ASC') };
export const LIST_DOWN: Statement = { name: 'orchd_list_down', text: list('<', 'DESC') };

/** The last to end first. $1 and $2 are turn and id of the cursor, the others as above. The state is no argument, so that its index is used. */
const listEnded = (state: JobState): Statement => ({
  name: `orchd_list_${state}`,
  text: `
SELECT ${LISTED}, turn FROM orchd.job
WHERE state = '${state}' AND turn <= $1 AND (turn, id) < ($1, $2) AND ($3::text IS NULL OR queue = $3) AND ($4::text IS NULL OR type = $4)
ORDER BY turn DESC, id DESC LIMIT $5`,
});

/** Right after an incident the planner still believes that few jobs are dead, and would sort all of them for each page: `npm run bench -- dashboard`. */
export const BY_INDEX: Statement = { name: 'orchd_by_index', text: `SELECT set_config('enable_sort', 'off', true)` };

export const LIST_ENDED = { done: listEnded('done'), dead: listEnded('dead'), cancelled: listEnded('cancelled') };

const groups = (where: string): string => `
SELECT queue, type, state, count(*) AS jobs, min(run_at) AS "oldestAt" FROM orchd.job WHERE ${where} GROUP BY queue, type, state`;

/** Reads the whole table. */
export const COUNT_ALL: Statement = { name: 'orchd_count_all', text: groups('true') };
export const COUNT_BUSY: Statement = {
  name: 'orchd_count_busy',
  text: `${groups(`state = 'ready'`)} UNION ALL ${groups(`state = 'active'`)}`,
};

export const PAUSED: Statement = { name: 'orchd_paused', text: `SELECT queue FROM orchd.paused` };

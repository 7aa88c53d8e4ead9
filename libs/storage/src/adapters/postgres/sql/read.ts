import type { JobState } from '../../../contract/index.js';
import { JOB_COLUMNS } from '../row-codec.js';
import type { Statement } from './statement.js';

export const GET: Statement = {
  name: 'orchd_get',
  lane: 'read',
  text: `SELECT ${JOB_COLUMNS} FROM orchd.job WHERE id = $1`,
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

const groups = (where: string): string => `
SELECT queue, type, state, count(*) AS jobs, min(run_at) AS "oldestAt" FROM orchd.job WHERE ${where} GROUP BY queue, type, state`;

/** Reads the whole table. */
export const COUNT_ALL: Statement = {
  lane: 'scan',
  text: groups('true'),
};
export const COUNT_BUSY: Statement = {
  lane: 'scan',
  text: `${groups(`state = 'ready'`)} UNION ALL ${groups(`state = 'active'`)}`,
};

export const PAUSED: Statement = {
  name: 'orchd_paused',
  lane: 'read',
  text: `SELECT queue FROM orchd.paused`,
};

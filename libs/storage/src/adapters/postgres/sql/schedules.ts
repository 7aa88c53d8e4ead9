import { LIMITS } from '../../../contract/index.js';
import type { Statement } from './statement.js';

/** Filters by name ($1) and by latest due time ($2). Either may be null. */
export const FIND_SCHEDULES: Statement = {
  lane: 'scan',
  text: `SELECT name, text, due_at AS "dueAt" FROM orchd.schedule WHERE ($1::text IS NULL OR name = $1) AND ($2::bigint IS NULL OR due_at <= $2)`,
};

/** $1 is the name, $2 the expected text or null, $3 the new text or null, and $4 the due time. At most one of the three writes applies. */
export const CHANGE_SCHEDULE: Statement = {
  name: 'orchd_change_schedule',
  lane: 'write',
  text: `
WITH room AS MATERIALIZED (
  SELECT (SELECT count(*) FROM orchd.schedule) < ${LIMITS.schedules} AS has_room
  WHERE $2::text IS NULL AND NOT EXISTS (SELECT FROM orchd.schedule WHERE name = $1::text)
),
inserted AS (INSERT INTO orchd.schedule SELECT $1, $3::text, $4::bigint FROM room WHERE has_room ON CONFLICT DO NOTHING RETURNING name),
replaced AS (UPDATE orchd.schedule SET text = $3, due_at = $4 WHERE name = $1 AND text = $2 AND $3 IS NOT NULL RETURNING name),
deleted AS (DELETE FROM orchd.schedule WHERE name = $1 AND text = $2 AND $3 IS NULL RETURNING name)
SELECT EXISTS (TABLE inserted UNION ALL TABLE replaced UNION ALL TABLE deleted) AS changed, EXISTS (SELECT FROM room WHERE NOT has_room) AS too_many`,
};

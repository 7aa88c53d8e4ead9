import { forVersion, inSavepoint, RESULT_PREFIX } from '../connection/statement.sql.js';
import type { Addition } from '../schema/objects.sql.js';
import { insertComposedWithin } from './enqueue-composed.sql.js';
import { insertWithin, type InsertParts } from './enqueue.sql.js';

const SKIP_TAKEN = 'ON CONFLICT DO NOTHING';

const onVersion = (version: number, { ctes, select }: InsertParts): InsertParts => ({ ctes: forVersion(version, ctes), select });

/** The statement for each kind of call. Each works on the oldest version of the schema that can store its jobs. */
const STATEMENTS = {
  new: onVersion(1, insertWithin('')),
  plain: onVersion(1, insertWithin(SKIP_TAKEN)),
  removable: insertWithin(SKIP_TAKEN),
  composed: onVersion(2, insertComposedWithin(SKIP_TAKEN)),
  rated: insertComposedWithin(SKIP_TAKEN),
};

export type InsertKind = keyof typeof STATEMENTS;

const branches = Object.entries(STATEMENTS).map(
  ([kind, { ctes, select }]) => `WHEN '${kind}' THEN ${ctes}
    SELECT coalesce(json_agg(selected), '[]'), array_remove(array_agg(selected.id), NULL) INTO reply, new_ids FROM (${select}) AS selected;`,
);

/**
 * Inserts all of the jobs in the caller's transaction, or none if an id or a key is in use. A session plans the statements of a function only
 * once, whichever driver or pooler it uses. The function is built from shared fragments, so a change to its text needs a new name (ADR 0041).
 */
export const INSERT_FUNCTION: Addition = {
  kind: 'FUNCTION',
  name: 'insert_jobs',
  withoutIt: 'enqueues in your transactions cost more',
  sql: `
CREATE OR REPLACE FUNCTION orchd.insert_jobs(call_json text, job_count int, call_kind text, wants_savepoint boolean) RETURNS text LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET jit = off AS $$
DECLARE
  reply text;
  new_ids text[];
BEGIN
  ${inSavepoint('orchd.insert_jobs(call_json, job_count, call_kind, false)', { unseen: `'[]'`, locked: `'[{"outcome":"busy"}]'` })}
  CASE call_kind
  ${branches.join('\n  ')}
  END CASE;
  IF cardinality(new_ids) BETWEEN 1 AND job_count - 1 THEN
    DELETE FROM orchd.job WHERE id = ANY (new_ids);
    RETURN '[]';
  END IF;
  RETURN reply;
END $$`,
};

/** Calls {@link INSERT_FUNCTION}. An application's own wrapper may pass only one value, so the other arguments are part of the text. */
export function callInsert(jobs: number, kind: InsertKind, wantsSavepoint: boolean): string {
  return `SELECT '${RESULT_PREFIX}' || orchd.insert_jobs($1::text, ${jobs}, '${kind}', ${wantsSavepoint}) AS result`;
}

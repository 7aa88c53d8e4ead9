import { LONG_SEARCH, MAX_SUMMARY_GROUPS, SUMMARY_STRIDE, SUMMARY_TTL_MS } from '../../../shared-rules/ancestor-search.js';
import { NOW } from '../connection/statement.sql.js';
import { pastStarts } from './ranks.sql.js';

/*
 * The slots of jobs with `keepSlot` (R19). The column `grp_keep` is true for such a job, and false once it lends its slot. Users' databases
 * store this index and these functions, so a change needs a new version of the schema.
 */

/**
 * Every statement that writes a job prepares the expressions of every index. A call costs plain jobs much less than this text would, and so
 * does a short condition. The index stores the results, so the text must never change.
 */
export const KEPT_STATUS_FUNCTION = `
CREATE OR REPLACE FUNCTION orchd.kept_status(
  state text, waits_for text, grp_keep boolean, started_at bigint, attempts int, requeues int, releases int
) RETURNS text LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE AS $$
BEGIN
  RETURN CASE
    WHEN state <> 'delayed' OR started_at IS NULL THEN NULL
    WHEN waits_for = 'group' THEN CASE WHEN ${pastStarts('kept_status')} > 0 THEN 'wait' END
    WHEN waits_for = 'children' AND NOT grp_keep THEN 'lent'
    ELSE 'slot' END;
END $$;`;

const STATUS_COLUMNS = ['state', 'waits_for', 'grp_keep', 'started_at', 'attempts', 'requeues', 'releases'];

const keptStatus = (job: string): string => `orchd.kept_status(${STATUS_COLUMNS.map((column) => `${job}.${column}`).join(', ')})`;

/** Whether a job goes before all priorities in its wait queue (R17). A retry resets the counters, so a retried job waits its turn again. */
export function precedesPriorities(job: string): string {
  return `(${job}.grp_keep IS NOT NULL AND ${pastStarts(job)} > 0)`;
}

export const KEPT_INDEX = {
  name: 'job_kept',
  kind: 'INDEX',
  definition: `(queue, grp, ${keptStatus('job')}, turn) WHERE grp_keep IS NOT NULL`,
} as const;

/** A job with `keepSlot` that has started and is delayed either holds its slot, waits for one before all priorities, or has lent it. */
type KeptStatus = 'slot' | 'wait' | 'lent';

export function hasKeptStatus(job: string, status: KeptStatus): string {
  return `(${job}.grp_keep IS NOT NULL AND ${keptStatus(job)} = '${status}')`;
}

/** Selects the jobs of a group that have this status, using the index `job_kept`. */
export function inProgress(queue: string, key: string, status: KeptStatus): string {
  return `job.queue = ${queue} AND job.grp = ${key} AND ${hasKeptStatus('job', status)}`;
}

const ANCESTOR = `SELECT id, created_at, parent, parent_created_at, grp_keep, queue || ' ' || grp AS group_name INTO above FROM orchd.job`;

/** ancestor-search.ts explains the summaries. They are shared records that list hashes of groups. A collision only makes a search longer. */
const BORROW_SLOT = `
-- Writes a hint for the jobs of this group at or above the job parent_id that have yet to lend their slots. Marking them here would lock
-- them until the end of the application's transaction.
CREATE OR REPLACE FUNCTION orchd.borrow_slot(parent_id text, of_queue text, of_key text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  own_group text := of_queue || ' ' || of_key;
  above record;
  has_lenders boolean := false;
  path text[] := '{}';
  unlent int[] := '{}'; -- For each job of the path, the group in which it may yet lend its slot.
  stored int[];
  summary int[] := '{}';
BEGIN
  ${ANCESTOR} WHERE id = parent_id;
  WHILE FOUND LOOP
    IF cardinality(path) >= ${SUMMARY_STRIDE} THEN
      SELECT text::int[] INTO stored FROM orchd.record WHERE kind = 'unlent' AND name = above.id || ' ' || above.created_at;
      IF hashtext(own_group) <> ALL (stored) THEN
        summary := stored;
        EXIT;
      END IF;
    END IF;
    path := path || (above.id || ' ' || above.created_at);
    unlent := unlent || CASE WHEN above.grp_keep AND above.group_name <> own_group THEN hashtext(above.group_name) END;
    IF above.group_name = own_group THEN
      IF above.grp_keep THEN
        INSERT INTO orchd.hint VALUES ('lend', above.created_at, above.id);
        has_lenders := true;
      END IF;
      EXIT WHEN cardinality(path) < ${LONG_SEARCH}; -- The enqueue of this ancestor has covered the jobs above it.
    END IF;
    ${ANCESTOR}
    WHERE id = above.parent AND created_at = above.parent_created_at;
  END LOOP;

  -- Summaries are only a cache, so writing them must neither wait for another writer nor cause a serialization failure.
  IF cardinality(path) < ${LONG_SEARCH} OR current_setting('transaction_isolation') <> 'read committed' THEN RETURN has_lenders; END IF;
  IF NOT pg_try_advisory_xact_lock(hashtextextended('orchd.unlent', 0)) THEN RETURN has_lenders; END IF;
  FOR distance IN REVERSE cardinality(path)..${SUMMARY_STRIDE} LOOP
    IF unlent[distance] IS NOT NULL AND unlent[distance] <> ALL (summary) THEN summary := summary || unlent[distance]; END IF;
    EXIT WHEN cardinality(summary) > ${MAX_SUMMARY_GROUPS};
    CONTINUE WHEN distance % ${SUMMARY_STRIDE} <> 0 OR distance + ${SUMMARY_STRIDE} > cardinality(path);
    INSERT INTO orchd.record SELECT 'unlent', path[distance], summary::text, now, now + ${SUMMARY_TTL_MS} FROM (SELECT ${NOW} AS now) AS clock
    ON CONFLICT (kind, name) DO UPDATE SET text = excluded.text, written_at = excluded.written_at, expires_at = excluded.expires_at;
  END LOOP;
  RETURN has_lenders;
END $$;`;

const LEND_SLOT = `
-- Marks a job as one that lends its slot. It returns the same columns as check_job().
CREATE OR REPLACE FUNCTION orchd.lend_slot(of_id text, of_created_at bigint, OUT is_done boolean, OUT changed_queue text, OUT deleted int)
LANGUAGE plpgsql AS $$
BEGIN
  deleted := 0;
  PERFORM FROM orchd.job WHERE id = of_id AND created_at = of_created_at FOR NO KEY UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    is_done := NOT EXISTS (SELECT FROM orchd.job WHERE id = of_id AND created_at = of_created_at);
    RETURN;
  END IF;
  WITH marked AS (UPDATE orchd.job SET grp_keep = false WHERE id = of_id AND grp_keep RETURNING queue, grp)
  INSERT INTO orchd.hint SELECT 'group', queue, grp FROM marked;
  is_done := true;
END $$;`;

export const KEPT_SLOT_FUNCTIONS = [BORROW_SLOT, LEND_SLOT].join('\n');

import type { GroupHoldReason, GroupList, GroupStatus, MovedGroupHold } from '../../../contract/index.js';
import type { Run } from '../connection/postgres-connections.js';
import { NOW, sinceVersion3, type Statement } from '../connection/statement.sql.js';
import type { Reconcile } from '../delivery/reconciler.js';
import { countSlots, inGroup } from '../schema/composition-schema.sql.js';
import { decodeText, encodeJson, encodeText } from '../schema/text-codec.js';

/** Pauses group $2 of queue $1 for $3 ms, or resumes it if $3 is null. */
const PAUSE_GROUP: Statement = {
  name: 'orchd_pause_group',
  lane: 'write',
  text: `SELECT orchd.hold_group($1, $2, until, 'paused', until) FROM (SELECT ${NOW} + $3::bigint AS until OFFSET 0) AS pause`,
};

const IMPORT_HOLDS: Statement = {
  name: 'orchd_import_holds',
  lane: 'write',
  text: `
SELECT count(orchd.hold_group(queue, key, until, reason, ceil("expiresAt")::bigint))
FROM json_to_recordset($1::text::json) AS moved (queue text, key text, until numeric, reason text, "expiresAt" numeric)`,
};

/** A list examines at most this many groups and waiting jobs. A single group may use only part of that, so that it does not hide all others. */
const EXAMINED = { groups: 5000, jobs: 100_000, jobsPerGroup: 20_000 };

const nextGroup = (condition: string): string =>
  `(SELECT grp FROM orchd.job WHERE queue = $1 AND ${condition} AND finished_at IS NULL ORDER BY grp LIMIT 1)`;

const HOLDS = `
holds AS MATERIALIZED (
  SELECT grp, reason = 'paused' AND until > ${NOW} AS is_paused FROM orchd.group_hold
  WHERE queue = $1 AND grp >= coalesce($3, '') ORDER BY grp LIMIT CASE WHEN $3 IS NULL THEN ${EXAMINED.groups} ELSE 1 END
),`;

/** Lists the $2 largest groups of queue $1, or only group $3 unless that is null. It returns at least one row, which reports `is_partial`. */
const LIST_GROUPS: Statement = {
  name: 'orchd_list_groups',
  lane: 'scan',
  text: `
WITH RECURSIVE walked (grp, waiting, next, groups, jobs) AS (
  SELECT NULL::text COLLATE "C", 0::bigint, coalesce($3::text, ${nextGroup(`grp >= ''`)}) COLLATE "C", 0, 0::bigint
  UNION ALL
  SELECT next, counted.waiting, CASE WHEN $3 IS NULL THEN ${nextGroup('grp > next')} END, groups + 1, jobs + counted.waiting
  FROM walked, LATERAL (
    SELECT count(*) AS waiting FROM (SELECT FROM orchd.job WHERE ${inGroup('$1', 'next', 'wait')} LIMIT ${EXAMINED.jobsPerGroup}) AS job
  ) AS counted
  WHERE next IS NOT NULL AND groups < ${EXAMINED.groups} AND jobs < ${EXAMINED.jobs}
),${sinceVersion3(HOLDS, 'holds AS (SELECT WHERE false),')}
largest AS MATERIALIZED (
  SELECT grp AS key, max(waiting) AS waiting FROM (
    SELECT grp, waiting FROM walked WHERE waiting > 0
    ${sinceVersion3('UNION ALL SELECT grp, 0 FROM holds WHERE is_paused AND grp = coalesce($3, grp)')}
  ) AS listed GROUP BY grp ORDER BY 2 DESC, 1 LIMIT $2
),
search AS (
  SELECT (SELECT next FROM walked ORDER BY groups DESC LIMIT 1) IS NOT NULL OR (SELECT max(waiting) FROM walked) = ${EXAMINED.jobsPerGroup}
    OR (SELECT count(*) FROM holds) = ${EXAMINED.groups} AS is_partial
)
SELECT is_partial, key, waiting, ${countSlots('$1', 'key')} AS slots,
  (SELECT real_run_at FROM orchd.job WHERE ${inGroup('$1', 'key', 'wait')} ORDER BY priority DESC, turn LIMIT 1) AS oldest_at,
  ${sinceVersion3('reason, ceil(until)::bigint AS until', 'NULL AS reason')}
FROM search LEFT JOIN largest ON true
  ${sinceVersion3(`LEFT JOIN LATERAL (SELECT * FROM orchd.group_hold WHERE queue = $1 AND grp = key AND until > ${NOW} OFFSET 0) AS hold ON true`)}
ORDER BY waiting DESC, key`,
};

interface GroupRow {
  readonly is_partial: boolean;
  /** Null in the only row of an empty list. */
  readonly key: string | null;
  readonly waiting: number;
  readonly slots: number;
  readonly oldest_at: number | null;
  readonly reason: GroupHoldReason | null;
  readonly until: number;
}

/** Pauses, resumes and lists groups, and imports their times (R36). */
export class GroupCalls {
  constructor(
    private readonly run: Run,
    private readonly reconcile: Reconcile,
  ) {}

  /** Resumes the group if `forMs` is null. */
  async pause(queue: string, key: string, forMs: number | null): Promise<void> {
    await this.run(PAUSE_GROUP, [queue, encodeText(key), forMs]);
    await this.reconcile();
  }

  async import(holds: readonly MovedGroupHold[]): Promise<void> {
    await this.run(IMPORT_HOLDS, [encodeJson(holds.map((hold) => ({ ...hold, key: encodeText(hold.key) })))]);
    await this.reconcile();
  }

  async list(queue: string, limit: number, key?: string): Promise<GroupList> {
    const rows = await this.run<GroupRow>(LIST_GROUPS, [queue, limit, key && encodeText(key)]);
    return { groups: rows.filter((row) => row.key !== null).map(groupStatusOf), isPartial: rows[0]!.is_partial };
  }
}

function groupStatusOf({ key, waiting, slots, oldest_at: oldestAt, reason, until }: GroupRow): GroupStatus {
  return { key: decodeText(key!), waiting, slots, oldestAt, hold: reason === null ? null : { reason, until } };
}

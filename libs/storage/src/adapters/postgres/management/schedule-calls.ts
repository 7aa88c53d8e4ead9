import { LIMITS, tooManySchedules, type ScheduleChange, type ScheduleQuery, type ScheduleRecord } from '../../../contract/index.js';
import type { Run } from '../connection/postgres-connections.js';
import { prepare, type Statement } from '../connection/statement.sql.js';
import { decodeText, encodeText } from '../schema/text-codec.js';

const COLUMNS = 'name, text, due_at AS "dueAt"';

/* Each of these lists up to $2 schedules whose names follow $1. A null limit means all of them. */

export const SCHEDULE_PAGE = prepare('orchd_schedule_page', 'read').as(`
SELECT ${COLUMNS} FROM orchd.schedule WHERE name > $1 ORDER BY name LIMIT $2`);

/** Lists the schedules that are due by $3. The subquery keeps the planner from reading all schedules in the order of their names. */
export const DUE_SCHEDULES = prepare('orchd_due_schedules', 'read').as(`
SELECT * FROM (SELECT ${COLUMNS} FROM orchd.schedule WHERE due_at <= $3 OFFSET 0) AS due WHERE name > $1 ORDER BY name LIMIT $2`);

/** Finds the schedule $4 if it is due by $3, which may be null. */
export const NAMED_SCHEDULE = prepare('orchd_named_schedule', 'read').as(`
SELECT ${COLUMNS} FROM orchd.schedule WHERE name = $4 AND name > $1 AND ($3::bigint IS NULL OR due_at <= $3) LIMIT $2`);

export const COUNT_SCHEDULES: Statement = { lane: 'scan', text: 'SELECT count(*) AS schedules FROM orchd.schedule' };

/** $1 is the name, $2 the expected text or null, $3 the new text or null, and $4 the due time. At most one of the three writes applies. */
export const CHANGE_SCHEDULE = prepare('orchd_change_schedule', 'write').as(`
WITH inserted AS (INSERT INTO orchd.schedule SELECT $1::text, $3::text, $4::bigint WHERE $2::text IS NULL ON CONFLICT DO NOTHING RETURNING name),
replaced AS (UPDATE orchd.schedule SET text = $3, due_at = $4 WHERE name = $1 AND text = $2 AND $3 IS NOT NULL RETURNING name),
deleted AS (DELETE FROM orchd.schedule WHERE name = $1 AND text = $2 AND $3 IS NULL RETURNING name)
SELECT EXISTS (TABLE inserted UNION ALL TABLE replaced UNION ALL TABLE deleted) AS changed`);

/** A process uses this share of the remaining room before it counts again, so even 100 processes stay within the limit. */
const SHARE_OF_ROOM = 0.01;

export class ScheduleCalls {
  /** How many schedules this process may create before it has to count them again. */
  #allowance = 0;
  #counting: Promise<number> | null = null;

  constructor(
    private readonly run: Run,
    private readonly limit: number = LIMITS.manySchedules,
  ) {}

  async list(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    return (await this.#find(query)).map((row) => ({ ...row, text: decodeText(row.text) }));
  }

  async change({ name, expected, next }: ScheduleChange): Promise<boolean> {
    if (expected === null && !(await this.#takeRoom())) {
      if ((await this.#find({ name })).length > 0) return false;
      throw tooManySchedules(this.limit);
    }
    const values = [name, expected && encodeText(expected), next && encodeText(next.text), next?.dueAt ?? null];
    return (await this.run<{ changed: boolean }>(CHANGE_SCHEDULE, values))[0]!.changed;
  }

  #find({ name, dueBy, after = '', limit }: ScheduleQuery): Promise<ScheduleRecord[]> {
    const page = [after, limit ?? null];
    if (name !== undefined) return this.run(NAMED_SCHEDULE, [...page, dueBy ?? null, name]);
    return dueBy === undefined ? this.run(SCHEDULE_PAGE, page) : this.run(DUE_SCHEDULES, [...page, dueBy]);
  }

  /** Resolves with false if the limit has been reached. */
  async #takeRoom(): Promise<boolean> {
    while (this.#allowance <= 0) {
      this.#counting ??= this.#count().finally(() => (this.#counting = null));
      if ((await this.#counting) >= this.limit) return false;
    }
    this.#allowance--;
    return true;
  }

  async #count(): Promise<number> {
    const { schedules } = (await this.run<{ schedules: number }>(COUNT_SCHEDULES))[0]!;
    this.#allowance = Math.ceil((this.limit - schedules) * SHARE_OF_ROOM);
    return schedules;
  }
}

import { InvalidArgumentError, LIMITS, type ChildCounts, type JobRecord } from '../../../contract/index.js';
import type { PostgresConnections, Run } from '../connection/postgres-connections.js';
import { AWAIT_STANDBY, NOTIFIED, notifyWaiting, NOW, PAUSE_LASTS, prepare, type Statement } from '../connection/statement.sql.js';
import type { Reconcile } from '../delivery/reconciler.js';
import { HOLDS_KEY } from '../schema/composition-schema.sql.js';
import type { JobRow } from '../schema/job-fields.js';
import { decodeJob, JOB_COLUMNS } from '../schema/row-codec.js';
import { encodeText } from '../schema/text-codec.js';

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

export const GET = prepare('orchd_get', 'read').as(`
SELECT ${JOB_COLUMNS}, ${CHILD_COUNTS} AS children FROM orchd.job WHERE id = $1`);

/** Finds the holder of the unique key $2 among the jobs of type $1. */
export const GET_BY_KEY = prepare('orchd_get_by_key', 'read').as(`
SELECT ${JOB_COLUMNS} FROM orchd.job WHERE type = $1 AND unique_key = $2 AND ${HOLDS_KEY}`);

/** Pauses queue $1 for $2 ms, or until it is resumed if $2 is null. `paused` is false if the limit on paused queues has been reached. */
export const PAUSE = prepare('orchd_pause', 'write').as(`
WITH call AS MATERIALIZED (
  SELECT $1::text AS queue, ${NOW} + $2::bigint AS until
  WHERE (SELECT count(*) FROM orchd.paused WHERE queue <> $1 AND ${PAUSE_LASTS}) < ${LIMITS.pausedQueues}
    OR EXISTS (SELECT FROM orchd.paused WHERE queue = $1 AND ${PAUSE_LASTS})
),
written AS (
  INSERT INTO orchd.paused SELECT queue, until FROM call ON CONFLICT (queue)
  DO UPDATE SET until = excluded.until WHERE paused.until < coalesce(excluded.until, paused.until + 1)
)
SELECT EXISTS (SELECT FROM call) AS paused, ${AWAIT_STANDBY}`);

export const RESUME = prepare('orchd_resume', 'write').as(`
WITH resumed AS (DELETE FROM orchd.paused WHERE queue = $1 RETURNING queue),
${notifyWaiting('resumed')}
SELECT ${NOTIFIED}, ${AWAIT_STANDBY}`);

const LOCK_PAUSE = prepare('orchd_lock_pause', 'write').as(`
SELECT pg_advisory_xact_lock(hashtextextended('orchd.paused ' || $1, 0))::text`);

export class OperatorCalls {
  constructor(
    private readonly run: Run,
    private readonly connections: Pick<PostgresConnections, 'transaction'>,
    private readonly reconcile: Reconcile,
  ) {}

  async get(id: string): Promise<JobRecord | null> {
    const [row] = await this.run<JobRow & { children: string | null }>(GET, [id]);
    if (row === undefined) return null;
    if (row.children === null) return decodeJob(row);
    const counted = JSON.parse(row.children) as Partial<ChildCounts>;
    return { ...decodeJob(row), children: { open: 0, done: 0, dead: 0, cancelled: 0, ...counted } };
  }

  async getByKey(type: string, key: string): Promise<JobRecord | null> {
    // A job from an application's transaction may not have received its key yet.
    await this.reconcile();
    const [row] = await this.run<JobRow>(GET_BY_KEY, [type, encodeText(key)]);
    return row === undefined ? null : decodeJob(row);
  }

  async pause(queue: string, forMs: number | null): Promise<void> {
    const [row] = await this.#changePause<{ paused: boolean }>(PAUSE, queue, forMs);
    if (!row!.paused)
      throw new InvalidArgumentError('queue', `cannot be paused: the limit of ${LIMITS.pausedQueues} paused queues is reached`);
  }

  async resume(queue: string): Promise<void> {
    await this.#changePause(RESUME, queue);
  }

  /** A statement that arrives after its caller has given up is never committed. If only the commit is late, newer calls wait for its lock. */
  #changePause<R>(statement: Statement, queue: string, ...values: unknown[]): Promise<R[]> {
    return this.connections.transaction('write', async (run) => {
      await run(LOCK_PAUSE, [queue]);
      return run<R>(statement, [queue, ...values]);
    });
  }
}

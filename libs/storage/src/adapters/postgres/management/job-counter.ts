import { noJobs, sumBacklogs, sumPending, sumQueueStates } from '../../../contract/index.js';
import type {
  Backlog,
  Clock,
  JobCounts,
  PendingCount,
  PendingJobs,
  QueueCounts,
  QueueStates,
  StateCount,
} from '../../../contract/index.js';
import type { Run } from '../connection/postgres-connections.js';
import { matches, NOW, PAUSE_LASTS, prepare, sinceVersion2, sinceVersion3, type Statement } from '../connection/statement.sql.js';
import { NEVER } from '../schema/composition-schema.sql.js';

const IS_PARKED = sinceVersion2(`state = 'delayed' AND run_at = ${NEVER} AND waits_for IS NOT DISTINCT FROM 'group'`, 'false');

const groups = (where: string): string => `
SELECT queue, type, state, count(*) AS jobs, count(*) FILTER (WHERE ${IS_PARKED}) AS parked, min(run_at) AS "oldestAt"
FROM orchd.job WHERE ${where} GROUP BY queue, type, state`;

/** Reads the whole table. */
export const COUNT_ALL: Statement = { lane: 'scan', text: groups('true') };
/** Also reads the whole table, but computes less for each row. */
const COUNT_STATES: Statement = { lane: 'scan', text: 'SELECT queue, state, count(*) AS jobs FROM orchd.job GROUP BY queue, state' };
/**
 * Counts the ready and active jobs of the queue $1 in their indexes. The indexes of the other states do not contain the queue, so those jobs
 * are counted for all queues, which also shows when they become many.
 */
export const COUNT_QUEUE = prepare('orchd_count_queue', 'scan').as(
  [
    ...['ready', 'active'].map(
      (state) => `SELECT $1::text AS queue, '${state}' AS state, count(*) AS jobs FROM orchd.job WHERE state = '${state}' AND queue = $1`,
    ),
    ...[`= 'delayed'`, `IN ('done', 'cancelled')`, `= 'dead'`].map(
      (test) => `SELECT queue, state, count(*) FROM orchd.job WHERE state ${test} GROUP BY queue, state`,
    ),
  ].join(' UNION ALL '),
);
/** Reads only the partial indexes of these states, so its plan can be fixed. */
export const COUNT_BUSY = prepare('orchd_count_busy', 'scan').as(
  [`state = 'ready'`, `state = 'active'`, IS_PARKED].map(groups).join(' UNION ALL '),
);

/** A hint can make a parent or a job of a group ready, so it counts as a waiting job until it has been reconciled. */
const HINTED = `
UNION ALL SELECT scope, 0, 1 FROM orchd.hint WHERE kind = 'group'
UNION ALL SELECT queue, 0, 1 FROM orchd.hint, LATERAL (SELECT queue FROM orchd.job WHERE ${matches('job.id', 'hint.subject')} OFFSET 0) AS job
WHERE kind <> 'group'`;

const HELD_GROUPS = `
UNION ALL SELECT queue, 0, count(*) FROM orchd.group_hold WHERE wake_at BETWEEN (SELECT 0) AND (SELECT ${NOW} + $1::bigint) GROUP BY queue`;

/**
 * Implements R35 with the partial indexes of the states. $1 is the time within which a job in progress must continue. The lower bound of
 * `run_at` makes the planner expect few delayed jobs, so that it uses their index.
 */
const COUNT_PENDING = prepare('orchd_count_pending', 'scan').as(`
SELECT queue, count(*) AS active, 0 AS waiting FROM orchd.job WHERE state = 'active' GROUP BY queue
UNION ALL SELECT queue, 0, count(*) FROM orchd.job WHERE state = 'ready' GROUP BY queue
UNION ALL SELECT queue, 0, count(*) FROM orchd.job
WHERE state = 'delayed' AND run_at BETWEEN (SELECT 0) AND (SELECT ${NOW} + $1::bigint)
  AND (run_at <= (SELECT ${NOW}) OR started_at IS NOT NULL ${sinceVersion2(`OR parent IS NOT NULL OR waits_for = 'children'`)})
GROUP BY queue ${sinceVersion2(HINTED)}${sinceVersion3(HELD_GROUPS)}`);

/** Every worker process reads the backlog periodically, so its cost must not grow with the length of a queue. */
const BACKLOG_FRONT = 10_000;

const nextReadyType = (condition: string): string =>
  `SELECT queue, type FROM orchd.job WHERE state = 'ready' ${condition} ORDER BY queue, type LIMIT 1`;

/** Finds each queue and type with one index lookup, and counts the jobs that would be delivered first. */
const COUNT_BACKLOG = prepare('orchd_count_backlog', 'scan').as(`
WITH RECURSIVE types AS (
  (${nextReadyType('')})
  UNION ALL SELECT next.* FROM types, LATERAL (${nextReadyType('AND (queue, type) > (types.queue, types.type)')}) AS next
)
SELECT queue, type, least(jobs, ${BACKLOG_FRONT}) AS ready, "oldestAt", jobs > ${BACKLOG_FRONT} AS "hasMore" FROM types, LATERAL (
  SELECT count(*) AS jobs, min(run_at) AS "oldestAt" FROM (
    SELECT run_at FROM orchd.job WHERE state = 'ready' AND job.queue = types.queue AND job.type = types.type
    ORDER BY priority DESC, turn LIMIT ${BACKLOG_FRONT + 1}
  ) AS front
) AS counted`);

export const WALL_TIME = prepare('orchd_wall_time', 'read').as(`SELECT ${NOW} AS now`);

export const PAUSED = prepare('orchd_paused', 'read').as(`
SELECT queue, ${sinceVersion2('until', 'NULL')} AS until FROM orchd.paused WHERE ${PAUSE_LASTS}`);

type Group = StateCount & Pick<Backlog, 'type' | 'oldestAt'> & { readonly parked: number };

/** From this many jobs, counts are cached. */
const MANY_JOBS = 250_000;
const CACHE_MS = 10_000;
/** While the jobs are counted again, a result of up to this age is returned, so that the dashboard does not wait for the scan. */
const STALE_MS = 30_000;

/** Counts jobs by reading their rows. With a table of counters, all of the application's transactions would wait for the same row. */
export class JobCounter {
  /** Null until the table has been counted once. */
  #isLarge: boolean | null = null;
  /** If most jobs are delayed or finished, reading the table is faster than reading them through their indexes. */
  #areMostJobsBusy = true;
  #last: { readonly groups: Group[]; readonly atMs: number } | null = null;
  #counting: Promise<Group[]> | null = null;

  constructor(
    private readonly run: Run,
    private readonly clock: Clock,
  ) {}

  async wallTime(): Promise<number> {
    const [row] = await this.run<{ now: number }>(WALL_TIME);
    return row!.now;
  }

  async counts(): Promise<JobCounts> {
    const counts = noJobs();
    for (const { state, jobs } of await this.#groups<StateCount>(COUNT_STATES)) counts[state] += jobs;
    return counts;
  }

  async queueStates(queue?: string): Promise<QueueStates> {
    const usesIndexes = queue !== undefined && this.#isLarge === false && this.#areMostJobsBusy;
    const rows = await (usesIndexes ? this.#count<StateCount>(COUNT_QUEUE, [queue]) : this.#groups<StateCount>(COUNT_STATES));
    this.#areMostJobsBusy = 2 * total(rows.filter(({ state }) => state === 'ready' || state === 'active')) >= total(rows);
    return sumQueueStates(usesIndexes ? rows.filter((row) => row.queue === queue) : rows);
  }

  async queues(): Promise<QueueCounts[]> {
    const [groups, pauses] = await Promise.all([this.#groups(COUNT_BUSY), this.run<{ queue: string; until: number | null }>(PAUSED)]);
    const queues = new Map<string, QueueCounts>();
    for (const { queue, until } of pauses)
      queues.set(queue, { queue, paused: true, ...(until !== null && { pausedUntil: until }), ready: 0, active: 0 });
    for (const { queue, state, jobs, parked } of groups) {
      const counts = queues.get(queue) ?? { queue, paused: false, ready: 0, active: 0 };
      if (state === 'ready' || state === 'active') queues.set(queue, { ...counts, [state]: counts[state] + jobs });
      else if (parked > 0) queues.set(queue, { ...counts, waitingForSlot: (counts.waitingForSlot ?? 0) + parked });
    }
    return [...queues.keys()].sort().map((queue) => queues.get(queue)!);
  }

  async isPaused(queue: string): Promise<boolean> {
    return (await this.run<{ queue: string }>(PAUSED)).some((pause) => pause.queue === queue);
  }

  async backlog(): Promise<Backlog[]> {
    return sumBacklogs(await this.run<Backlog>(COUNT_BACKLOG));
  }

  async pendingJobs(withinMs: number): Promise<PendingJobs> {
    return sumPending(await this.run<PendingCount>(COUNT_PENDING, [withinMs]));
  }

  /** Returns the groups that the statement selects. A cached result may contain additional ones, and is also divided by type. */
  async #groups<Row extends StateCount = Group>(statement: Statement): Promise<(Row | Group)[]> {
    if (this.#isLarge === null) await this.#cached();
    return this.#isLarge ? this.#cached() : this.#count<Row>(statement);
  }

  async #cached(): Promise<Group[]> {
    const last = this.#last;
    const ageMs = this.clock.monoMs() - (last?.atMs ?? -Infinity);
    if (last !== null && ageMs < CACHE_MS) return last.groups;
    this.#counting ??= this.#countAll().finally(() => (this.#counting = null));
    if (last === null || ageMs >= STALE_MS) return this.#counting;
    this.#counting.catch(() => (this.#last = null)); // The next call reports the error.
    return last.groups;
  }

  async #count<Row extends StateCount>(statement: Statement, values?: readonly unknown[]): Promise<Row[]> {
    const rows = await this.run<Row>(statement, values);
    if (total(rows) >= MANY_JOBS) this.#isLarge = true;
    return rows;
  }

  async #countAll(): Promise<Group[]> {
    const atMs = this.clock.monoMs();
    const groups = await this.run<Group>(COUNT_ALL);
    this.#isLarge = total(groups) >= MANY_JOBS;
    this.#last = this.#isLarge ? { groups, atMs } : null;
    return groups;
  }
}

function total(counts: readonly StateCount[]): number {
  return counts.reduce((sum, { jobs }) => sum + jobs, 0);
}

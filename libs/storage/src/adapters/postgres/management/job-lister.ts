import { endCursorText, hasFilters, JOB_STATES, matchesFilters, readEndCursor } from '../../../contract/index.js';
import { fillsPage, listedStates } from '../../../contract/job-management.js';
import type { Clock, JobFilters, JobPage, JobRecord, JobState, ListQuery } from '../../../contract/index.js';
import type { PostgresConnections, Run } from '../connection/postgres-connections.js';
import { matches, prepare, type Statement } from '../connection/statement.sql.js';
import type { JobRow } from '../schema/job-fields.js';
import { decodeJob, JOB_COLUMNS } from '../schema/row-codec.js';
import { encodeText } from '../schema/text-codec.js';

/*
 * $1 and $2 are the id and the turn of the cursor. $3 has the states, $4 the queue, $5 the type and $6 the dedupe key, and each may be null. $7
 * is the limit. $8 lists the columns to omit. In the order `oldest`, $2 is `beforeId` instead. `maxBytes`
 * comes last, if there is one.
 */

/** How many jobs one step of a search examines. */
const SEARCH_STEP = 10_000;

interface Listing {
  readonly page: Statement;
  /** Examines one step of jobs. It returns those that match the filters, and the last job of a full step, whose `place` is the step's size. */
  readonly search: Statement;
}

type Listings = Readonly<Record<'whole' | 'cut', Listing>>;

/** The columns that a list can omit, and what replaces them. */
const OMISSIBLE = { payload: `''`, result: 'NULL', log: `'{}'` };

const LISTED = Object.entries(OMISSIBLE).reduce(
  (columns, [name, empty]) =>
    columns.replace(`job.${name}`, `CASE WHEN '${name}' = ANY ($8::text[]) THEN ${empty} ELSE job.${name} END AS ${name}`),
  JOB_COLUMNS,
);

/** Unlike `= ANY`, separate comparisons let the planner combine the partial indexes of the states. */
const IN_STATES = JOB_STATES.map((state) => `'${state}' = ANY ($3) AND state = '${state}'`).join(' OR ');

const SELECTED = [
  `($3::text[] IS NULL OR ${IN_STATES})`,
  ...['queue', 'type', 'dedupe_key'].map((name, i) => `($${i + 4}::text IS NULL OR ${name} = $${i + 4})`),
].join(' AND ');

/** $9 has LIKE patterns for the metadata. Parsing it as JSON would be much slower, and would fail on an escaped U+0000. */
const FILTERS = `
  ($9::text[] IS NULL OR meta COLLATE "C" LIKE ALL ($9)) AND ($10::text IS NULL OR grp = $10)
  AND ($11::text IS NULL OR unique_key = $11)
  AND ($12::bigint IS NULL OR created_at >= $12) AND ($13::bigint IS NULL OR created_at < $13)`;

function listing(afterCursor: string, order: string): Listings {
  const jobs = `FROM orchd.job WHERE ${afterCursor} AND ${SELECTED} ORDER BY ${order}`;
  const page = `SELECT ${LISTED}, turn ${jobs} LIMIT $7`;
  const search = `
WITH found AS MATERIALIZED (
  SELECT * FROM (
    SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place FROM (SELECT id, ${FILTERS} AS is_match ${jobs} LIMIT ${SEARCH_STEP}) AS step
  ) AS numbered
  WHERE is_match OR place = ${SEARCH_STEP} LIMIT $7
)
SELECT ${LISTED}, turn, place FROM found, LATERAL (SELECT * FROM orchd.job WHERE ${matches('job.id', 'found.id')} OFFSET 0) AS job ORDER BY place`;
  const scan = (text: string): Statement => ({ lane: 'scan', text });
  return { whole: { page: scan(page), search: scan(search) }, cut: { page: scan(cut(page, '$9')), search: scan(cut(search, '$14')) } };
}

/** Keeps the rows up to the one that reaches `maxBytes`, which has `is_last`. `octet_length` does not load a large value. */
function cut(rows: string, maxBytes: string): string {
  const bytes = 'octet_length(payload) + coalesce(octet_length(result), 0)';
  return `
SELECT *, page_bytes >= ${maxBytes} AS is_last FROM (
  SELECT *, sum(${bytes}) OVER (ROWS UNBOUNDED PRECEDING) AS page_bytes FROM (${rows}) AS listed
) AS weighed WHERE page_bytes - (${bytes}) < ${maxBytes}::bigint`;
}

const LIST_OLDEST = listing('($1::text IS NULL OR id > $1) AND ($2::text IS NULL OR id < $2)', 'id');
const LIST_NEWEST = listing('$2::bigint IS NULL AND ($1::text IS NULL OR id < $1)', 'id DESC');

/** Lists the most recently finished jobs first. The state is a literal, so that its index is used. */
const listEnded = (state: JobState): Listings =>
  listing(`state = '${state}' AND turn <= $2 AND (turn, id) < ($2, $1)`, 'turn DESC, id DESC');

const LIST_ENDED = { done: listEnded('done'), dead: listEnded('dead'), cancelled: listEnded('cancelled') };

/** Right after an incident, the planner still expects few dead jobs and would sort them all for each page. */
const BY_INDEX: Statement = { lane: 'scan', text: `SELECT set_config('enable_sort', 'off', true)` };

/** A bulk retry looks up one key per job, and nearly all of them are free. Unlike a listing, this statement is planned only once. */
export const HAS_KEY = prepare('orchd_has_dedupe_key', 'read').as('SELECT 1 FROM orchd.job WHERE dedupe_key = $1');

type ListedRow = JobRow & { readonly id: string; readonly turn: number; readonly place?: number; readonly is_last?: boolean };

const FIRST_PAGE = { position: Number.MAX_SAFE_INTEGER, id: '' };

/** Lists a page of jobs. A filter without an index is applied in steps, so that no statement runs for long. */
export async function listJobs(connections: PostgresConnections, read: Run, clock: Clock, query: ListQuery): Promise<JobPage> {
  const { limit = 100, patienceMs = Infinity, dedupeKey } = query;
  if (dedupeKey && (await read(HAS_KEY, [encodeText(dedupeKey)])).length === 0) return { jobs: [], nextCursor: null };
  const untilMs = clock.monoMs() + patienceMs;
  const jobs: JobRecord[] = [];
  let { cursor } = query;
  for (;;) {
    const wanted = limit - jobs.length;
    const rows = await readStep(connections, { ...query, cursor, limit: wanted });
    // This drops the job that only indicates the end of a step, and metadata that only looks like a match.
    jobs.push(...rows.map(decodeJob).filter((job) => matchesFilters(job, query)));
    const last = rows.at(-1);
    if (last === undefined || (rows.length < wanted && last.place !== SEARCH_STEP && !last.is_last)) return { jobs, nextCursor: null };
    cursor = query.order === 'ended' ? endCursorText({ position: last.turn, id: last.id }) : last.id;
    if (jobs.length === limit || last.is_last || fillsPage(jobs, query) || clock.monoMs() >= untilMs) return { jobs, nextCursor: cursor };
  }
}

function readStep(connections: PostgresConnections, query: ListQuery): Promise<ListedRow[]> {
  const { cursor, beforeId, state, queue, type, dedupeKey, order, limit, brief, logs = true, maxBytes } = query;
  const isSearch = dedupeKey === undefined && hasFilters(query);
  const values = [
    listedStates(query),
    queue,
    type,
    dedupeKey && encodeText(dedupeKey),
    limit,
    [...(brief ? ['payload', 'result'] : []), ...(logs ? [] : ['log'])],
    ...(isSearch ? filterValues(query) : []),
    ...(maxBytes === undefined ? [] : [maxBytes]),
  ];
  const statementOf = (listings: Listings): Statement => listings[maxBytes === undefined ? 'whole' : 'cut'][isSearch ? 'search' : 'page'];
  if (order !== 'ended') return connections.run(statementOf(order === 'newest' ? LIST_NEWEST : LIST_OLDEST), [cursor, beforeId, ...values]);
  const from = cursor === undefined ? FIRST_PAGE : readEndCursor(cursor);
  return connections.transaction('scan', async (run) => {
    if (dedupeKey === undefined) await run(BY_INDEX);
    return run(statementOf(LIST_ENDED[state as keyof typeof LIST_ENDED]), [from.id, from.position, ...values]);
  });
}

function filterValues({ meta = {}, group, uniqueKey, createdFrom, createdBefore }: JobFilters): unknown[] {
  const entries = Object.entries(meta).map(([name, value]) => `${JSON.stringify(name)}:${JSON.stringify(value)}`);
  const patterns = entries.map((entry) => `%${entry.replaceAll(/[\\%_]/g, '\\$&')}%`);
  const keys = [group, uniqueKey].map((key) => key && encodeText(key));
  return [patterns.length === 0 ? null : patterns, ...keys, createdFrom, createdBefore];
}

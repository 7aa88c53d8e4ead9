import { matchesFilters, type Clock, type JobPage, type JobRecord, type ListQuery } from '../../../contract/index.js';
import { fillsPage, isListedState, listedStates } from '../../../contract/job-management.js';
import type { ReadCalls } from './read-calls.js';

/** The number of ids that one script call examines. A state or queue with at most this many jobs is listed from its own index. */
const STEP = 1000;
/** The number of jobs that one script call returns. */
const STEP_JOBS = 250;
const DEFAULT_LIMIT = 100;

/** Reads a page of jobs in short steps, so that other calls are not blocked. */
export async function listJobs(calls: ReadCalls, query: ListQuery, clock: Clock): Promise<JobPage> {
  if (query.dedupeKey !== undefined) {
    const { jobs } = await pick(calls, query, await calls.idsWithDedupeKey(query.dedupeKey));
    return { jobs, nextCursor: null };
  }
  const states = listedStates(query);
  const { queue, order } = query;
  if (queue === undefined && (states === undefined || order === 'ended')) return scan(calls, query, clock);
  // Ids do not give the order in which jobs finished. For that order, they can only show that a queue has no such jobs.
  const limit = order === 'ended' ? 0 : STEP;
  const ids = await Promise.all((states ?? [undefined]).map((state) => calls.candidateIds({ state, queue }, limit)));
  return ids.every((some) => some !== null) ? pick(calls, query, [...new Set(ids.flat())]) : scan(calls, query, clock);
}

async function scan(calls: ReadCalls, query: ListQuery, clock: Clock): Promise<JobPage> {
  const { limit = DEFAULT_LIMIT, cursor: from, patienceMs = Infinity, ...filter } = query;
  const untilMs = clock.monoMs() + patienceMs;
  const jobs: JobRecord[] = [];
  let cursor = from ?? null;
  do {
    const step = await calls.list({ ...filter, cursor, limit: Math.min(limit - jobs.length, STEP_JOBS), budget: STEP });
    jobs.push(...step.jobs);
    cursor = step.nextCursor;
  } while (cursor !== null && jobs.length < limit && !fillsPage(jobs, query) && clock.monoMs() < untilMs);
  return { jobs, nextCursor: cursor };
}

/** Builds a page from all the ids that can match. Ids are ASCII, so JavaScript sorts them in the same way as Redis. */
async function pick(calls: ReadCalls, query: ListQuery, ids: readonly string[]): Promise<JobPage> {
  const { limit = DEFAULT_LIMIT, cursor, beforeId } = query;
  const isDescending = query.order === 'newest';
  const candidates = ids
    .filter((id) => cursor === undefined || (isDescending ? id < cursor : id > cursor))
    .filter((id) => beforeId === undefined || id < beforeId)
    .sort();
  if (isDescending) candidates.reverse();
  const jobs: JobRecord[] = [];
  for (let at = 0; at < candidates.length;) {
    const found = await calls.get(candidates.slice(at, at + Math.max(limit, DEFAULT_LIMIT)), query);
    at += found.length;
    for (const job of found) {
      if (job === null || !matches(job, query)) continue;
      jobs.push(job);
      if (jobs.length === limit) return { jobs, nextCursor: job.id };
    }
    if (at < candidates.length && fillsPage(jobs, query)) return { jobs, nextCursor: candidates[at - 1]! };
  }
  return { jobs, nextCursor: null };
}

function matches(job: JobRecord, query: ListQuery): boolean {
  const { queue = job.queue, type = job.type } = query;
  return isListedState(job.state, query) && job.queue === queue && job.type === type && matchesFilters(job, query);
}

import type { Clock, JobPage, JobRecord, ListQuery } from '../../contract/index.js';
import type { ScriptCalls } from './script-calls.js';

/** Ids that one step looks at, so that none holds Redis up; and how many a state may have to be looked up in its own index. */
const STEP = 1000;
const DEFAULT_LIMIT = 100;

/** Pages of jobs, in steps that hold Redis up for no other call. */
export async function listJobs(calls: ScriptCalls, query: ListQuery, clock: Clock): Promise<JobPage> {
  const ids = query.state === undefined || query.order === 'ended' ? null : await calls.few(query.state, STEP);
  return ids === null ? scan(calls, query, clock) : pick(calls, query, ids);
}

async function scan(calls: ScriptCalls, query: ListQuery, clock: Clock): Promise<JobPage> {
  const { limit = DEFAULT_LIMIT, cursor: from, patienceMs = Infinity, ...filter } = query;
  const untilMs = clock.monoMs() + patienceMs;
  const jobs: JobRecord[] = [];
  let cursor = from ?? null;
  do {
    const step = await calls.list({ ...filter, cursor, limit: limit - jobs.length, budget: STEP });
    jobs.push(...step.jobs);
    cursor = step.rest;
  } while (cursor !== null && jobs.length < limit && clock.monoMs() < untilMs);
  return { jobs, nextCursor: cursor };
}

/** From the few ids of a state. Ids are ASCII, so JavaScript sorts them as Redis does. */
async function pick(calls: ScriptCalls, query: ListQuery, ids: readonly string[]): Promise<JobPage> {
  const { limit = DEFAULT_LIMIT, cursor } = query;
  const isDown = query.order === 'newest';
  const candidates = ids.filter((id) => cursor === undefined || (isDown ? id < cursor : id > cursor)).sort();
  if (isDown) candidates.reverse();
  const jobs: JobRecord[] = [];
  for (let at = 0; at < candidates.length;) {
    const found = await calls.get(candidates.slice(at, at + limit), query.brief);
    at += found.length;
    for (const job of found) {
      if (job === null || !matches(job, query)) continue;
      jobs.push(job);
      if (jobs.length === limit) return { jobs, nextCursor: job.id };
    }
  }
  return { jobs, nextCursor: null };
}

function matches(job: JobRecord, { state, queue, type }: ListQuery): boolean {
  return job.state === state && (queue === undefined || job.queue === queue) && (type === undefined || job.type === type);
}

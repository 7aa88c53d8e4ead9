import type { Job, JobList, QueueService } from '@orchd/queue';
import type { ListQuery } from '@orchd/storage';
import type { ListJobsQueryDto } from './dto/query.dto.js';
import { invalidField } from './http-problem.js';

const PAGE = 1000;
/** How long one request searches by default. The next request continues from its cursor. */
const PATIENCE_MS = 250;

/** Answers `GET /jobs`. The storage applies the filters that it has, and the others are applied here. */
export async function findJobs(queue: Pick<QueueService, 'list' | 'getByKey'>, parameters: ListJobsQueryDto): Promise<JobList> {
  const { unique_key: key, ...others } = parameters;
  if (key !== undefined) return findHolder(queue, key, others);
  const { text, waits_for: waitsFor, group, parent, patience_ms: patienceMs, ...filters } = others;
  const { state = waitsFor === undefined ? undefined : 'delayed' } = filters;
  if (waitsFor !== undefined && state !== 'delayed') throw invalidField('waits_for', `cannot be combined with the state ${state}`);
  const reasons = waitsFor?.split(',');
  const tests = [
    text && textFilter(text),
    reasons && ((job: Job) => reasons.includes(job.waitsFor ?? 'time')),
    group && ((job: Job) => job.group?.key === group),
    parent && ((job: Job) => job.parent === parent),
  ].filter((test) => typeof test === 'function');
  const query = { ...filters, state, patienceMs, brief: true };
  return tests.length === 0 ? queue.list(query) : searchJobs(queue, query, (job) => tests.every((test) => test(job)));
}

async function findHolder(queue: Pick<QueueService, 'getByKey'>, key: string, { type, ...others }: ListJobsQueryDto): Promise<JobList> {
  if (type === undefined) throw invalidField('unique_key', 'requires type');
  const [other] = Object.keys(others);
  if (other !== undefined) throw invalidField('unique_key', `cannot be combined with ${other}`);
  const holder = await queue.getByKey(type, key);
  return { jobs: holder ? [holder] : [], nextCursor: null };
}

/** Matches jobs whose type, id or error contains the text. `…` is a wildcard. */
export function textFilter(text: string): (job: Pick<Job, 'type' | 'id' | 'error'>) => boolean {
  const parts = text.toLowerCase().split('…');
  return ({ type, id, error }) => {
    const haystack = `${type}\n${id}\n${error?.message ?? ''}`.toLowerCase();
    let from = 0;
    for (const part of parts) {
      const at = haystack.indexOf(part, from);
      if (at < 0) return false;
      from = at + part.length;
    }
    return true;
  };
}

/** Returns a page of matching jobs. The jobs are scanned without an index, so the page may be short or empty even if more matches follow. */
export async function searchJobs(queue: Pick<QueueService, 'list'>, query: ListQuery, matches: (job: Job) => boolean): Promise<JobList> {
  const { limit = 100, patienceMs = PATIENCE_MS } = query;
  const jobs: Job[] = [];
  const startMs = performance.now();
  let cursor = query.cursor;
  let size = PAGE;
  for (;;) {
    const page = await queue.list({ ...query, cursor, limit: size, patienceMs, brief: true });
    const found = page.jobs.filter(matches);
    const firstExtra = found[limit - jobs.length];
    // Only the storage can create a cursor for the order `ended`, so a page with too many matches is read again, up to the first extra one.
    size = firstExtra === undefined ? PAGE : page.jobs.indexOf(firstExtra);
    if (firstExtra !== undefined) continue;
    jobs.push(...found);
    const { nextCursor } = page;
    if (nextCursor === null || jobs.length === limit || performance.now() - startMs >= patienceMs) return { jobs, nextCursor };
    cursor = nextCursor;
  }
}

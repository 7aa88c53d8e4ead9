import { DEDUPE_KEY_MAX, ID_PATTERN, InvalidArgumentError, LIMITS } from '@orchd/storage/core';
import type { JobPage, JobRecord, ListQuery, StorageAdapter } from '@orchd/storage/core';
import { checkInteger } from '@orchd/storage/internal';
import { searchedKey } from '../job/composition.js';
import { toBriefJob, toJob, type Job, type JobList } from '../job/job.js';
import { nextTurn } from '../real-timers.js';
import { withListedFailures } from '../workflow/saved/final-failure.js';
import { matchesFilter, splitFilter, type JobFilter, type JobTest } from './job-filter.js';
import { approximateBytes, FIRST_PAGE_SIZE, MAX_PAGE_BYTES, nextPageSize, payloadTest, STEP_BYTES } from './payload-search.js';
import { assertReadable, withPlaceholders } from '../job/unreadable.js';

/** A filter, and the page of its matches to return. `order` defaults to `newest`, the highest id first, if the storage supports that. */
export interface JobSearch extends JobFilter, Pick<ListQuery, 'state' | 'states' | 'order' | 'limit' | 'cursor' | 'brief' | 'patienceMs'> {
  /** Skips this many matches, at most 10,000. They are still read, so a cursor is faster. It cannot be combined with `cursor` or `patienceMs`. */
  readonly offset?: number;
  /**
   * The payload has, at any depth, a string that contains this text (ignoring case), a number that equals it, or a whole field such as
   * `order:4711`. At most 500 characters. The search reads every payload that the other filters select. Bulk actions reject this filter.
   */
  readonly payload?: string;
  /** @internal Hides what the caller may not see before `payload` is matched. It is a field, so that wrappers of `search` pass it on. */
  readonly maskPayload?: (payload: unknown, type: string) => unknown;
}

/** One page of a search. */
export interface JobSearchResult extends JobList {
  /**
   * On the first page, the matching jobs that a direct lookup found: the job whose id or dedupe key is the `text`, and with a `type`, the job
   * that holds the `text` or `uniqueKey` as its unique key. They also appear in `jobs` when the scan reaches them.
   */
  readonly exact: readonly Job[];
  /** If `patienceMs` interrupted a scan in the order of ids, this is the `createdAt` of the last job that it examined. */
  readonly scannedTo?: number;
}

/** Implements `QueueService.search`. */
export async function searchJobs(storage: StorageAdapter, search: JobSearch): Promise<JobSearchResult> {
  const defaultOrder = storage.capabilities.newestFirst ? 'newest' : 'oldest';
  const { state, states, offset, order = defaultOrder, limit = 100, cursor, brief, patienceMs, payload, maskPayload, ...filter } = search;
  checkInteger('limit', limit, 1, LIMITS.list);
  if (filter.waitsFor !== undefined && (state ?? 'delayed') !== 'delayed') {
    throw new InvalidArgumentError('waitsFor', `cannot be combined with the state ${state}`);
  }
  const { query: filters, tests: filterTests } = splitFilter(filter);
  const readsPayloads = payload !== undefined;
  const tests = readsPayloads ? [...filterTests, payloadTest(payload, maskPayload)] : filterTests;
  const query = {
    ...filters,
    state: filter.waitsFor && !states ? 'delayed' : state,
    states: states ?? (filter.retrying && !state && !filter.waitsFor ? (['delayed', 'ready'] as const) : undefined),
    order,
    limit,
    cursor,
    brief,
    patienceMs,
  } as const;
  const { jobs, nextCursor } = await listJobs(storage, { ...query, offset }, tests, { readsPayloads });
  const exact = cursor === undefined && !offset ? await lookUp(storage, filter, query, tests) : [];
  const isInterrupted = nextCursor !== null && jobs.length < limit && order !== 'ended';
  const reached = isInterrupted ? await storage.get(nextCursor) : null;
  const convert = (records: readonly JobRecord[]) => toListedJobs(storage, records, brief);
  return { jobs: await convert(jobs), nextCursor, exact: await convert(exact), ...(reached && { scannedTo: reached.createdAt }) };
}

/** With keys, a job that cannot be decrypted has placeholders. Without any, the setting was probably forgotten, so this throws. */
function assertHasKeys(storage: StorageAdapter, records: readonly JobRecord[]): void {
  if (!storage.capabilities.encryptionKeyIds) records.forEach(assertReadable);
}

export async function toListedJobs(storage: StorageAdapter, records: readonly JobRecord[], brief = false): Promise<readonly Job[]> {
  if (!brief) assertHasKeys(storage, records);
  return withListedFailures(storage, (await withPlaceholders(storage, records)).map(brief ? toBriefJob : (record) => toJob(record)));
}

/** Resolves with one page of the jobs that match the query and pass the tests. */
export async function listJobs(
  storage: StorageAdapter,
  { offset, ...query }: ListQuery & Pick<JobSearch, 'offset'>,
  tests: readonly JobTest[] = [],
  { readsPayloads = false } = {},
): Promise<JobPage> {
  let toSkip = checkInteger('offset', offset ?? 0, 0, LIMITS.listOffset);
  const conflict = (['cursor', 'patienceMs'] as const).find((name) => query[name] !== undefined);
  if (toSkip > 0 && conflict) throw new InvalidArgumentError('offset', `cannot be combined with ${conflict}`);
  const read = async (part: ListQuery): Promise<JobPage> => {
    const { limit = 100 } = part;
    if (tests.length > 0) return scan(storage, { ...part, limit }, tests, { readsPayloads });
    const page = await storage.list(part);
    const mayBeShort = query.patienceMs !== undefined || (offset ?? query.states) === undefined;
    if (mayBeShort || page.nextCursor === null || page.jobs.length === limit) return page;
    // An adapter that cannot apply a filter returns short pages, which would leave gaps between numbered pages.
    const rest = await scan(storage, { ...part, cursor: page.nextCursor, limit: limit - page.jobs.length }, []);
    return { jobs: [...page.jobs, ...rest.jobs], nextCursor: rest.nextCursor };
  };
  let { cursor } = query;
  while (toSkip > 0) {
    const { jobs, nextCursor } = await read({ ...query, cursor, limit: Math.min(toSkip, LIMITS.list), brief: true });
    if (nextCursor === null) return { jobs: [], nextCursor };
    toSkip -= jobs.length;
    cursor = nextCursor;
  }
  return read({ ...query, cursor });
}

/** Reads pages until `limit` jobs have passed the tests, or the patience has run out. */
async function scan(
  storage: StorageAdapter,
  query: ListQuery & { limit: number },
  tests: readonly JobTest[],
  { readsPayloads = false } = {},
): Promise<JobPage> {
  const { limit, patienceMs = Infinity } = query;
  const jobs: JobRecord[] = [];
  const startMs = performance.now();
  let cursor = query.cursor;
  let size: number = readsPayloads ? FIRST_PAGE_SIZE : LIMITS.list;
  for (;;) {
    const page = await storage.list({
      ...query,
      cursor,
      limit: size,
      brief: !readsPayloads,
      ...(readsPayloads && { maxBytes: MAX_PAGE_BYTES }),
    });
    if (readsPayloads) assertHasKeys(storage, page.jobs);
    const found = await passing(page.jobs, tests);
    const firstExtra = found[limit - jobs.length];
    // Only the storage can create a cursor for the order `ended`, so a page with too many matches is read again, up to the first extra one.
    if (firstExtra !== undefined) {
      size = page.jobs.indexOf(firstExtra);
      continue;
    }
    if (query.brief) jobs.push(...found.map((job) => ({ ...job, payload: '', result: null })));
    else if (readsPayloads) jobs.push(...found);
    else jobs.push(...(await Promise.all(found.map(({ id }) => storage.get(id)))).filter((job) => job !== null));
    const { nextCursor } = page;
    if (nextCursor === null || jobs.length === limit || performance.now() - startMs >= patienceMs) return { jobs, nextCursor };
    cursor = nextCursor;
    size = readsPayloads ? nextPageSize(size, page.jobs) : LIMITS.list;
    await nextTurn();
  }
}

/** Resolves with the jobs that pass the tests. It yields to the event loop, because a page can be far larger than planned. */
async function passing(jobs: readonly JobRecord[], tests: readonly JobTest[]): Promise<JobRecord[]> {
  const found: JobRecord[] = [];
  let bytes = 0;
  for (const job of jobs) {
    if (bytes >= STEP_BYTES) {
      await nextTurn();
      bytes = 0;
    }
    if (tests.every((test) => test(job))) found.push(job);
    bytes += approximateBytes(job);
  }
  return found;
}

async function lookUp(storage: StorageAdapter, filter: JobFilter, query: ListQuery, tests: readonly JobTest[]): Promise<JobRecord[]> {
  const { text, type, uniqueKey = text } = filter;
  const { filters, unique } = storage.capabilities;
  const isDedupeKey = filters && text !== undefined && text.length <= DEDUPE_KEY_MAX && text.isWellFormed();
  const found = await Promise.all([
    text !== undefined && ID_PATTERN.test(text) ? storage.get(text) : null,
    isDedupeKey ? storage.list({ dedupeKey: text, limit: 1 }).then(({ jobs }) => jobs[0]) : null,
    unique && type !== undefined && uniqueKey !== undefined ? storage.getByKey(type, searchedKey('uniqueKey', uniqueKey)) : null,
  ]);
  const byId = new Map(found.filter((job) => job != null).map((job) => [job.id, job]));
  return [...byId.values()].filter((job) => matchesFilter(job, { query, tests }));
}

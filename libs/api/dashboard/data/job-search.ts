import type { JobPageDto, ListedJobDto } from '@orchd/api';
import { isFinal } from '../components/states.js';
import { filtersOf, listWith, needsScan, type Address } from './address.js';
import { ApiError, call } from './api.js';

export const PAGE_SIZE = 50;
const STEP_MS = 200;
/** Text such as `order:4711`. It excludes URLs and error messages, which have a slash or a space after the colon. */
const META_ENTRY = /^([\w.-]+:)[^\s/]\S*$/;

/** One page of the job list, or the part of it that a search has found so far. */
export interface Found extends JobPageDto {
  readonly isSearching: boolean;
  /** Whether the page is sorted by ID, which is not the order of time for jobs of schedules and jobs with custom IDs. */
  readonly isSortedById?: boolean;
  /** How long the search took after its first request. */
  readonly searchedMs: number;
  readonly badFilter?: string;
}

export const NOTHING_YET: Found = { jobs: [], next_cursor: null, isSearching: true, searchedMs: 0 };

/**
 * Scans in short steps until the page is full or no job is left.
 *
 * @param shown an unfinished search is continued, and a finished one is replaced only by another finished one
 * @param report receives null for a step that should not be shown. Returning false stops the search.
 */
export async function findJobs(address: Address, shown: Found, report: (found: Found | null) => boolean): Promise<void> {
  const { cursor } = address;
  const order = orderOf(address);
  let firstResponseAt: number | undefined;
  const fetchPage = async (from: string | undefined, limit: number) => {
    const query = { ...filtersOf(address), order, cursor: from, limit, patience_ms: STEP_MS, excerpt: 'true' };
    const page = await call<JobPageDto>('GET', 'jobs', query);
    firstResponseAt ??= performance.now();
    return page;
  };
  const continues = shown.isSearching && shown.next_cursor !== null;
  const canMerge = !continues && order === 'newest' && !needsScan(address) && (cursor === undefined || isMergedCursor(cursor));
  let jobs = continues ? shown.jobs : [];
  let from = continues ? shown.next_cursor : isMergedCursor(cursor) ? undefined : cursor;
  try {
    const merged = canMerge ? await newestFirst(fetchPage, PAGE_SIZE, cursor) : null;
    for (;;) {
      const { exact = [], ...page } = merged ?? (await fetchPage(from, PAGE_SIZE - jobs.length));
      jobs = distinct([...jobs, ...exact, ...page.jobs]);
      // Only an ID that orchd has generated stops the scan. A key or a custom ID, such as an order number, is often in other jobs' meta too.
      const isIdentified = exact.some(({ id }) => id === address.text && seriesOf(id) !== UNORDERED);
      const isSearching = merged === null && page.next_cursor !== null && jobs.length < PAGE_SIZE && !isIdentified;
      const searchedMs = performance.now() - firstResponseAt!;
      const found = { ...page, jobs, isSearching, isSortedById: merged === null && order !== 'ended', searchedMs };
      if (!report(isSearching && !shown.isSearching ? null : found) || !isSearching) return;
      from = page.next_cursor!;
    }
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 400)) throw error;
    report({ ...NOTHING_YET, isSearching: false, badFilter: error.message });
  }
}

function orderOf({ state, order }: Address): string {
  return order ?? (isFinal(state) ? 'ended' : 'newest');
}

/** Whether a job would be on this page if it were still in the list. Otherwise it may only have moved to a later page. */
export function sortsWithin(job: ListedJobDto, { jobs, next_cursor: next, isSortedById }: Found, address: Address): boolean {
  const last = jobs.at(-1);
  if (next === null) return true;
  if (last === undefined) return false;
  const order = orderOf(address);
  const timeOf = (one: ListedJobDto) => (isSortedById ? 0 : order === 'ended' ? (one.finished_at ?? 0) : one.created_at);
  // The jobs of one import share their time, so their IDs decide.
  const isNewer = timeOf(job) === timeOf(last) ? job.id > last.id : timeOf(job) > timeOf(last);
  return order === 'oldest' ? !isNewer : isNewer;
}

function distinct(jobs: readonly ListedJobDto[]): ListedJobDto[] {
  return [...new Map(jobs.map((job) => [job.id, job])).values()];
}

/**
 * Returns a link that searches for `text` as an entry of `meta`, or null if it cannot be one or is the ID or key of a job. The storage scans
 * meta much faster than text, and a bulk action on `tenant:ab` must not include jobs whose error mentions `tenant:abc`.
 */
export async function linkToMeta(address: Address, text: string): Promise<string | null> {
  const name = META_ENTRY.exec(text)?.[1];
  if (name === undefined) return null;
  const probe = await call<JobPageDto>('GET', 'jobs', { text, type: address.type, limit: 1, patience_ms: 0 }).catch(() => null);
  if (probe === null || probe.exact) return null;
  const others = (address.meta ?? []).filter((entry) => !entry.startsWith(name));
  return listWith(address, { text: undefined, meta: [...others, text], searched: text });
}

/** Removes the entry of `meta` that the last search has added. Entries from "More filters" stay. */
export function withoutLastSearch({ searched, ...address }: Address): Address {
  return { ...address, meta: address.meta?.filter((entry) => entry !== searched) };
}

// Storages list jobs by ID. Generated IDs sort by time, and so do the IDs of one schedule, but `schedule:…` always sorts above a generated
// ID. This module treats each of them as a series, and merges the newest jobs of all series by the time they were added.

const SERIES = /^(0[12]|.*:2(?=\d{3}-\d\d-\d\dT))/;
/** Jobs whose IDs the application chose. They have no order, so all of them must be read. */
const UNORDERED = '';
const MAX_REQUESTS = 25;
/** Distinguishes the cursors of this module from job IDs. */
const CURSOR_PREFIX = '~';

export type FetchPage = (cursor: string | undefined, limit: number) => Promise<JobPageDto>;

function isMergedCursor(cursor: string | undefined): boolean {
  return cursor?.startsWith(CURSOR_PREFIX) ?? false;
}

/** Returns a page of jobs, most recently added first, or null if finding them would take too many requests. */
export async function newestFirst(fetchPage: FetchPage, size: number, from: string | undefined): Promise<JobPageDto | null> {
  /** The position of the last job of each series on the earlier pages. */
  const shown = new URLSearchParams(from?.slice(CURSOR_PREFIX.length));
  const found: ListedJobDto[] = [];
  let cursor: string | undefined;
  for (let requests = 0; requests < MAX_REQUESTS; requests++) {
    const { jobs, next_cursor: next } = await fetchPage(cursor, 2 * size);
    found.push(...jobs.filter((job) => positionOf(job) < (shown.get(seriesOf(job.id)) ?? '~')));
    if (next === null) return merge(found, size, shown);
    const series = seriesOf(next);
    // A short page means that the storage is scanning for a rare filter.
    if (jobs.length < 2 * size || found.filter(({ id }) => seriesOf(id) === UNORDERED).length > 6 * size) return null;
    if (series === UNORDERED) cursor = next;
    else if (found.filter(({ id }) => seriesOf(id) === series).length > size) cursor = series;
    else cursor = [next, shown.get(series) ?? next].sort()[0];
  }
  return null;
}

function merge(found: readonly ListedJobDto[], size: number, shown: URLSearchParams): JobPageDto {
  const series = [...new Set(found.map(({ id }) => seriesOf(id)))].map((name) =>
    found.filter(({ id }) => seriesOf(id) === name).sort((a, b) => (positionOf(a) < positionOf(b) ? 1 : -1)),
  );
  const addedAt = (rest: readonly ListedJobDto[]): number => rest[0]?.created_at ?? -Infinity;
  const jobs: ListedJobDto[] = [];
  while (jobs.length < Math.min(size, found.length)) {
    const job = series.reduce((newest, rest) => (addedAt(rest) > addedAt(newest) ? rest : newest)).shift()!;
    jobs.push(job);
    shown.set(seriesOf(job.id), positionOf(job));
  }
  return { jobs, next_cursor: found.length > size ? CURSOR_PREFIX + shown.toString() : null };
}

/** Returns the prefix that all IDs of the series share. As a cursor, it skips the rest of the series. */
function seriesOf(id: string): string {
  return SERIES.exec(id)?.[0] ?? UNORDERED;
}

function positionOf({ id, created_at: createdAt }: ListedJobDto): string {
  return seriesOf(id) === UNORDERED ? `${String(createdAt).padStart(15, '0')}:${id}` : id;
}

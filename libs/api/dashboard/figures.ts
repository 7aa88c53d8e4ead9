import type { ActivityDto, AllQueuesDto, JobDto, JobPageDto, ListedJobDto, ErrorsDto, SchedulesDto, StatsDto } from '@orchd/api';
import type { Address } from './address.js';
import { call, Refusal } from './api.js';
import { mergeActivity } from './activity.js';
import { isFinal } from './states.js';

export const PAGE_SIZE = 50;
/** As many as one answer holds; the rest is under Jobs. */
const MOST_ACTIVE = 1000;
const MOST_ERRORS = 20;
const STEP_MS = 200;

/** What a view shows, asked for together. */
export interface Figures extends AllQueuesDto {
  /** What was asked for: the page belongs together, also while the next one is on its way. */
  readonly address: Address;
  /** By the service's clock, as far as the page knows it. */
  readonly now: number;
  readonly stats: StatsDto;
  readonly errors: ErrorsDto;
  readonly activity: ActivityDto;
  /** Running jobs, the longest first. */
  readonly active: readonly ListedJobDto[];
  readonly page: JobPageDto | null;
  /** How long the search for it went on after its first step. */
  readonly searchedMs: number;
  /** What is wrong with a filter, in the service's words. */
  readonly badFilter?: string;
  readonly schedules: SchedulesDto | null;
  /** A text: why it is not there. */
  readonly job: JobDto | string | null;
}

/**
 * @param known figures whose counts will do, so that another filter waits for its rows alone
 * @param goOn called after each step of a search that has found nothing yet; false ends it
 */
export async function load(address: Address, known: Figures | null, goOn: () => boolean): Promise<Figures> {
  const { view, job } = address;
  const [counts, active, list, schedules, details] = await Promise.all([
    known !== null && view !== 'overview' ? known : loadCounts(address),
    view === 'overview' || view === 'workers' ? call<JobPageDto>('GET', 'jobs', { state: 'active', limit: MOST_ACTIVE }) : null,
    view === 'jobs' ? findJobs(address, goOn).catch(badFilter) : { page: null, searchedMs: 0 },
    view === 'schedules' ? call<SchedulesDto>('GET', 'schedules') : null,
    job ? call<JobDto>('GET', `jobs/${encodeURIComponent(job)}`).catch(reasonForNone) : null,
  ]);
  const longestFirst = (active?.jobs ?? []).toSorted((a, b) => (a.started_at ?? 0) - (b.started_at ?? 0));
  return { ...counts, badFilter: undefined, ...list, address, now: Date.now(), active: longestFirst, schedules, job: details };
}

/** Asks in short steps until a job matches or none is left: a filter that few jobs match goes through all of them. */
async function findJobs({ state, queue, type, text, order, cursor }: Address, goOn: () => boolean) {
  const query = { state, queue, type, text, order: order ?? (isFinal(state) ? 'ended' : 'newest'), limit: PAGE_SIZE, patience_ms: STEP_MS };
  let page = await call<JobPageDto>('GET', 'jobs', { ...query, cursor });
  const begun = performance.now();
  while (page.jobs.length === 0 && page.next_cursor !== null && goOn()) {
    page = await call<JobPageDto>('GET', 'jobs', { ...query, cursor: page.next_cursor });
  }
  return { page, searchedMs: performance.now() - begun };
}

async function loadCounts({ view, queue }: Address) {
  const charted = view === 'overview' ? queue : undefined;
  const [stats, queues, errors, activity] = await Promise.all([
    call<StatsDto>('GET', 'stats'),
    call<AllQueuesDto>('GET', 'queues', { states: 'all' }),
    call<ErrorsDto>('GET', 'errors', { limit: MOST_ERRORS }),
    call<ActivityDto>('GET', 'activity', { queue: charted }),
  ]);
  return { stats, ...queues, errors, activity: mergeActivity(activity, Date.now(), charted) };
}

function badFilter(error: unknown) {
  if (!(error instanceof Refusal && error.status === 400)) throw error;
  return { page: { jobs: [], next_cursor: null }, searchedMs: 0, badFilter: error.message };
}

/** A job may be deleted while it is looked at, and an id mistyped. */
function reasonForNone(error: unknown): string {
  if (error instanceof Refusal && (error.status === 404 || error.status === 400)) return error.message;
  throw error;
}

import type { JobPageDto, ListedJobDto } from '@orchd/api';
import { ServiceRejection, type Query, type ServiceClient } from './service-client.js';
import { freeText, positiveNumber, word, type RequestFlags } from './values.js';

const PAGE_SIZE = 1000;
const SCAN_TIME_PER_PAGE_MS = 1000;
const DATE_HEADER_RESOLUTION_MS = 1000;

export interface JobFilter {
  readonly queue?: string;
  readonly type?: string;
  readonly text?: string;
  readonly group?: string;
  readonly parent?: string;
  readonly limit?: number;
}

export const FILTER_FLAGS: RequestFlags<JobFilter> = {
  queue: ['--queue <queue>', 'only jobs in this queue', word],
  type: ['--type <type>', 'only jobs of this type', word],
  text: ['--text <text>', 'only jobs whose error, type or ID contains this text; … matches anything', freeText],
  group: ['--group <key>', 'only jobs in this group', freeText],
  parent: ['--parent <id>', 'only children of this job', word],
  limit: ['--limit <n>', 'at most this many jobs, starting with the oldest', positiveNumber],
};

export interface Selection {
  /** Oldest first. */
  readonly ids: readonly string[];
  /** How many matching jobs were left out because they arrived after the selection had started. */
  readonly newer: number;
  /** How many matching jobs were left out because the action does not apply to them. */
  readonly skipped: number;
}

/** Yields the jobs that match `query`, fetching them page by page. */
export async function* listJobs(service: ServiceClient, query: Query, limit = Infinity): AsyncGenerator<ListedJobDto> {
  let cursor: string | undefined;
  for (let remaining = limit; remaining > 0;) {
    const paging = { cursor, limit: Math.min(remaining, PAGE_SIZE), patience_ms: SCAN_TIME_PER_PAGE_MS };
    const page = await service.get<JobPageDto>('/jobs', { ...query, ...paging });
    yield* page.jobs;
    remaining -= page.jobs.length;
    if (page.next_cursor === null) return;
    cursor = page.next_cursor;
  }
}

/**
 * Selects the jobs for an `--all` action before any of them is changed, so the action cannot reach jobs that arrive while it runs. Jobs that
 * arrive during the selection itself are recognized by `created_at`, because callers may choose IDs that do not rise with time.
 */
export async function selectJobs(
  service: ServiceClient,
  states: readonly string[],
  { limit, ...filter }: JobFilter,
  skips: (job: ListedJobDto) => boolean = () => false,
): Promise<Selection> {
  const startedAt = await storageTime(service);
  const createdAt = new Map<string, number>();
  const newer = new Set<string>();
  const skipped = new Set<string>();
  // A job can move to a state that has already been listed. A second pass finds it.
  for (const state of states.length > 1 ? [...states, ...states] : states) {
    for await (const job of listJobs(service, { ...filter, state })) {
      if (skips(job)) skipped.add(job.id);
      else if (job.created_at <= startedAt) createdAt.set(job.id, job.created_at);
      else newer.add(job.id);
    }
  }
  const oldestFirst = [...createdAt].sort(([, first], [, second]) => first - second);
  return { ids: oldestFirst.slice(0, limit).map(([id]) => id), newer: newer.size, skipped: skipped.size };
}

/**
 * Estimates the current time on the clock that sets `created_at`. The local clock is trusted only if it agrees with the service's `Date` header.
 * A database may be ahead of the service too, so the result is never earlier than the jobs with the highest IDs.
 */
async function storageTime(service: ServiceClient): Promise<number> {
  const firstPage = (order: string) => service.request<JobPageDto>('GET', '/jobs', { order, limit: PAGE_SIZE });
  const sentAt = Date.now();
  const { headers, body } = await firstPage('newest').catch((error: unknown) => {
    // A third-party storage may be unable to list in this order.
    if (error instanceof ServiceRejection && error.status === 400) return firstPage('oldest');
    throw error;
  });
  const date = headers.get('date');
  if (date === null) return Infinity;
  const earliest = Date.parse(date);
  const latest = earliest + DATE_HEADER_RESOLUTION_MS;
  const clocksAgree = sentAt < latest && Date.now() >= earliest;
  return Math.max(clocksAgree ? sentAt : latest, ...body.jobs.map((job) => job.created_at));
}

import { JOB_STATES } from '@orchd/storage/core';
import type { JobCounts, JobProgress, JobState, Lease, ListQuery, QueueCounts, StorageAdapter } from '@orchd/storage/core';
import { checkOptionNames } from '@orchd/storage/internal';
import { storedKey } from '../job/composition.js';
import type { TypeOption } from '../job/job-types.js';
import { toBriefJob, toJob, type Job, type JobList } from '../job/job.js';
import { assertReadable, readDespite, shown } from '../job/unreadable.js';
import type { BacklogRefresh } from '../maintenance/backlog-refresh.js';
import { withFailure } from '../workflow/saved/final-failure.js';
import type { NoRetry } from '../workflow/saved/no-retry.js';
import { listSaved, type SavedList, type SavedListQuery } from '../workflow/saved/saved-values.js';
import type { Timeline } from '../timeline/timeline-types.js';
import { readTimeline } from '../timeline/timeline.js';
import { checkedType } from '../results/results.js';
import { Ancestry } from './ancestry.js';
import { searchedKeys } from './job-filter.js';
import { listJobs, searchJobs, toListedJobs, type JobSearch, type JobSearchResult } from './job-search.js';
import { countQueue } from './queue-counts.js';
import type { RequestKey } from '../job/request-keys.js';

const LIST_FILTERS = ['state', 'queue', 'type', 'meta', 'group', 'uniqueKey', 'dedupeKey', 'createdFrom', 'createdBefore'];
const LIST_FIELDS = [...LIST_FILTERS, 'states', 'limit', 'cursor', 'order', 'brief', 'patienceMs', 'offset', 'beforeId'];

/** Implements the methods of `QueueService` that read and count jobs. */
export class JobReads {
  constructor(
    private readonly storage: StorageAdapter,
    private readonly pool: { progressOf(lease: Lease): JobProgress | undefined } | null,
    private readonly backlogRefresh: BacklogRefresh,
  ) {}

  async get<P, R>(id: string, options?: (TypeOption<P, R> & Pick<ListQuery, 'brief'>) | number): Promise<Job<P, R> | null> {
    // `ids.map` passes an index as the second argument.
    const { type, brief } = (typeof options === 'object' && options) || {};
    if (typeof options === 'object') checkOptionNames('get', options, ['type', 'brief']);
    const record = await this.storage.get(id);
    if (record && !brief) assertReadable(record);
    let job = checkedType(record && ((brief ? toBriefJob : toJob)(await shown(this.storage, record)) as Job<P, R>), type);
    if (job?.cleanUp) job = await withFailure(this.storage, job);
    const progress = job?.state === 'active' ? this.pool?.progressOf(job) : undefined;
    return job && progress ? { ...job, progress: { ...progress } } : job;
  }

  withPlaceholders(id: string, read: Promise<Job | null>): Promise<Job | null> {
    return read.catch((error: unknown) => readDespite(error, this.storage, id));
  }

  async getByKey<P, R>(type: string, key: RequestKey): Promise<Job<P, R> | null> {
    const record = await this.storage.getByKey(type, storedKey('key', key));
    if (record) assertReadable(record);
    return record && toJob<P, R>(await shown(this.storage, record));
  }

  async saved(id: string, query: SavedListQuery): Promise<SavedList> {
    checkOptionNames('saved', query, ['of', 'cursor', 'limit', 'prefix', 'name']);
    return listSaved(this.storage, id, query);
  }

  timeline(id: string): Promise<Timeline | null> {
    return readTimeline(this.storage, id);
  }

  async whyNotRetry(id: string): Promise<NoRetry | null> {
    const job = await this.storage.get(id);
    return job?.state === 'dead' || job?.state === 'cancelled' ? new Ancestry(this.storage).whyNotRetry(job) : null;
  }

  async list(query: Omit<ListQuery, 'group' | 'uniqueKey'> & Pick<JobSearch, 'group' | 'uniqueKey' | 'offset'>): Promise<JobList> {
    checkOptionNames('list (search has more filters)', query, LIST_FIELDS);
    const { group, uniqueKey, ...others } = query;
    const { jobs, nextCursor } = await listJobs(this.storage, { ...others, ...searchedKeys({ group, uniqueKey }) });
    return { jobs: await toListedJobs(this.storage, jobs, query.brief), nextCursor };
  }

  search(search: JobSearch): Promise<JobSearchResult> {
    return searchJobs(this.storage, search);
  }

  async counts<S extends JobState>(queue: string, states?: readonly S[]): Promise<Record<S, number>> {
    await this.backlogRefresh.run();
    return countQueue(this.storage, queue, states ?? (JOB_STATES as readonly JobState[] as readonly S[]));
  }

  async totals(): Promise<JobCounts> {
    await this.backlogRefresh.run();
    return this.storage.counts();
  }

  async queues(): Promise<QueueCounts[]> {
    await this.backlogRefresh.run();
    return this.storage.queues();
  }
}

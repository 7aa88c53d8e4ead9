import { setDeadline } from '../runtime/deadline.js';
import { fillsPage } from '../contract/job-management.js';
import { OrchdError } from '../contract/index.js';
import type { Clock, JobPage, JobRecord, ListQuery, SavedPage, SavedQuery, ScheduleQuery, ScheduleRecord } from '../contract/index.js';
import type { CheckedSignalQuery, StoredSignal } from '../contract/index.js';
import { nextTurn } from '../runtime/real-time.js';
import { scanJobs, type JobTable } from '../job-table/index.js';
import type { Journal } from './journal.js';

const READ_TIMEOUT_MS = 1000;
/** How many jobs a list examines before yielding to the event loop. */
const LIST_STEP = 5000;
/** How many jobs a list returns before yielding, if their payloads and results may have to be read from disk. */
const READ_STEP = 100;
/** How many it reads before it checks `maxBytes`. */
const WEIGHED_STEP = 4;

/** Answers reads from the table, once what they return is durable (R14). */
export class JobReader {
  constructor(
    private readonly table: JobTable,
    private readonly journal: Journal,
    private readonly clock: Clock,
  ) {}

  async get(id: string): Promise<JobRecord | null> {
    const entry = this.table.jobs.get(id);
    if (entry === undefined) return this.whenDurable(null);
    const children = this.table.jobs.families.find(entry)?.childCounts();
    return this.whenDurable(children ? { ...entry.toRecord(), children } : entry.toRecord());
  }

  async getByKey(type: string, key: string): Promise<JobRecord | null> {
    const holder = this.table.jobs.requests.holderOf(type, key);
    // A holder that is still being written is not visible yet.
    return this.whenDurable((holder && this.table.jobs.get(holder.id)?.toRecord()) ?? null);
  }

  async saved(id: string, query: Required<SavedQuery>): Promise<SavedPage> {
    const entry = this.table.jobs.get(id);
    return this.whenDurable((entry && this.table.jobs.families.find(entry)?.page(query)) ?? { values: [], nextCursor: null });
  }

  async signals(id: string, query: CheckedSignalQuery): Promise<StoredSignal[]> {
    const entry = this.table.jobs.get(id);
    return this.whenDurable((entry && this.table.jobs.families.find(entry)?.signals?.find(query)) ?? []);
  }

  async bareJobs(candidates: readonly [id: string, dedupeKey: string][]): Promise<string[]> {
    const { jobs } = this.table;
    const ids = candidates.flatMap(([id, key]) => {
      const entry = jobs.get(id);
      const family = entry && jobs.families.find(entry);
      return (family?.signals ?? family?.childCounts() ?? jobs.requests.byKey(key)) ? [] : [id];
    });
    return this.whenDurable(ids);
  }

  async list(query: ListQuery): Promise<JobPage> {
    const limit = query.limit ?? 100;
    const jobs: JobRecord[] = [];
    const untilMs = this.clock.monoMs() + (query.patienceMs ?? Infinity);
    const readStep = query.maxBytes === undefined ? READ_STEP : WEIGHED_STEP;
    const step = query.brief || !this.journal.capabilities.persistent ? limit : readStep;
    let cursor = query.cursor ?? null;
    for (;;) {
      const { matches, rest } = scanJobs(this.table.jobs, query, cursor, Math.min(step, limit - jobs.length), LIST_STEP);
      for (const entry of matches) jobs.push(entry.toRecord(query.brief));
      cursor = rest;
      if (rest === null || jobs.length === limit || fillsPage(jobs, query) || this.clock.monoMs() >= untilMs) break;
      // `maxBytes` already limits the time that reading can take.
      if (query.maxBytes === undefined || matches.length < step) await nextTurn();
    }
    return this.whenDurable({ jobs, nextCursor: cursor });
  }

  schedules(query: ScheduleQuery): Promise<ScheduleRecord[]> {
    const records = this.table.jobs.schedules.find(query);
    // The scheduler polls every second, which must not cause a flush while nothing is due.
    return records.length === 0 && query.dueBy !== undefined ? Promise.resolve(records) : this.whenDurable(records);
  }

  /** Resolves with a snapshot once all of it is durable. Rejects with `storage_slow` after a second in which the event loop was free. */
  whenDurable<T>(snapshot: T): Promise<T> {
    const flushed = this.journal.flushed();
    if (flushed === null) return Promise.resolve(snapshot);
    return new Promise((resolve, reject) => {
      const slow = (): void => reject(new OrchdError('storage_slow', `a flush took longer than ${READ_TIMEOUT_MS} ms`));
      const stopTimer = setDeadline(READ_TIMEOUT_MS, slow, { clock: this.clock });
      flushed.then(() => resolve(snapshot), reject).finally(stopTimer);
    });
  }
}

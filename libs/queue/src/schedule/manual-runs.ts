// A job that `schedules.run` enqueues for a schedule with `overlap: 'skip'` gets an id by which every process can find it.
import { randomBytes } from 'node:crypto';
import type { JobRecord, ListQuery } from '@orchd/storage';
import { isUnfinished } from './stored-schedule.js';

/** The id of a regular run ends with a colon and a timestamp of this length. */
const SUFFIX_LENGTH = 25;
/** Only this many of the latest manual runs are checked. */
const LATEST = 5;

type Lister = (query: ListQuery) => Promise<{ readonly jobs: readonly Pick<JobRecord, 'id' | 'state'>[] }>;

/** Returns an id of the same length as that of a regular run at the same time. Manual runs sort by time, and apart from the regular ones. */
export function manualRunId(runId: string): string {
  const [prefix, second] = [runId.slice(0, -SUFFIX_LENGTH), runId.slice(1 - SUFFIX_LENGTH, -'.000Z'.length)];
  return `${prefix}.${second}-${randomBytes(3).toString('base64url')}`;
}

/** @param runId the id of any regular run of the schedule */
export async function unfinishedManualRun(list: Lister, runId: string): Promise<string | null> {
  const prefix = `${runId.slice(0, -SUFFIX_LENGTH)}.`;
  const { jobs } = await list({ order: 'newest', cursor: `${prefix}3000`, limit: LATEST, brief: true });
  return jobs.find((job) => job.id.length === runId.length && job.id.startsWith(prefix) && isUnfinished(job))?.id ?? null;
}

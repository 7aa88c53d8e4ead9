import { scheduledAt, type Job } from '@orchd/queue';
import { createHash } from 'node:crypto';

/** Returns the headers that tell a receiver which job, and which run of a schedule, a request belongs to. */
export function jobHeaders(job: Job): Record<string, string> {
  const at = scheduledAt(job);
  // An id can be used again. A run is created again after a restore, and another service can have a schedule with the same name.
  const identity = at === null ? `${job.createdAt} ${job.id}` : `${job.id} ${JSON.stringify(job.payload)}`;
  // The key is a digest, because an id can contain personal data that the receiver must not see.
  const key = createHash('sha256').update(identity).digest('hex').slice(0, 32);
  return { 'orchd-job-key': key, ...(at !== null && { 'orchd-scheduled-at': new Date(at).toISOString() }) };
}

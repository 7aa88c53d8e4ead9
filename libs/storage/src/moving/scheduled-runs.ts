// An application that has started on both storages has enqueued the next run of each schedule in both, under the same id.
import { hasCode, type MovedJob, type StorageAdapter } from '../contract/index.js';
import { scheduledAt } from '../shared-rules/run-ids.js';

/**
 * Resolves with true if the target has its own job for the same run of a schedule, so that the source's job is not needed. If the run has
 * finished or been cancelled in the source, the target's job is cancelled unless it has started.
 */
export async function mergeScheduledRun(
  target: StorageAdapter,
  job: MovedJob,
  warn: (message: string, details: object) => void,
): Promise<boolean> {
  const { id, type } = job;
  const at = scheduledAt(job);
  if (at === null) return false;
  const other = await target.get(id);
  if (other?.type !== type) return false;
  // A deploy can change the payload of a run, and a retry changes its time. If neither matches, the id only resembles that of a run.
  if (other.payload !== job.payload && ![job.runAt, other.runAt].includes(at)) return false;
  // A run that is partly done has steps or children that the target's job lacks.
  if (job.finishedAt === null && job.starts > 0) return false;
  // An application can give its own job such an id and time, so a difference is reported.
  if (other.payload !== job.payload) {
    const effect = job.finishedAt === null ? "the source's job was not moved" : "the target's job is cancelled unless it has started";
    warn(`${id} has a different payload in the target. Both jobs count as one run of a schedule, so ${effect}`, {});
  }
  if (job.finishedAt !== null && other.starts === 0) {
    await target.cancel(id).catch((error: unknown) => {
      if (!hasCode(error, 'already_finished') && !hasCode(error, 'not_found')) throw error;
    });
  }
  return true;
}

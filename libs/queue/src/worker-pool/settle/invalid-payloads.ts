import { hasCode, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { isTransient } from '../../backoff/storage-retry.js';
import { PROCESS_RECORDS } from '../../saved/reserved.js';
import { savedValues } from '../../saved/saved-values.js';
import { withoutReserved } from '../../saved/step-format.js';
import { POLICY } from '../policy.js';

/** The name of the saved value that counts consecutive deliveries with an invalid payload, as `<count> <starts> <epoch>`. */
const STREAK = 'orchd:invalid';

export interface InvalidPayloadPlan {
  /** When the job is delivered again, or null if it has had its last delivery. */
  readonly inMs: number | null;
  readonly hasSteps: boolean;
}

/**
 * Decides what happens to a job whose stored payload is invalid. In a rolling deploy, another worker may have a schema that accepts it. The
 * count is saved with the job, because `releases` also counts a workflow's waits. The call can be repeated after a failure.
 */
export async function planInvalidPayload(storage: StorageAdapter, job: JobRecord, expireAfterMs = Infinity): Promise<InvalidPayloadPlan> {
  // A service shares even its own log with remote workers, which appear in the records.
  const isAlone = !storage.capabilities.shared && (await storage.listRecords(PROCESS_RECORDS)).length <= 1;
  const delaysMs: readonly number[] = isAlone ? [] : POLICY.invalidPayloadDelaysMs;
  let earlier = job.releases;
  let hasSteps = false;
  try {
    let streak = '';
    for await (const values of savedValues(storage, job.id, { of: 'steps' })) {
      streak = values.find(({ name }) => name === STREAK)?.text ?? streak;
      hasSteps ||= withoutReserved(values).length > 0;
    }
    const [saved = 0, starts, epoch] = streak.split(' ').map(Number);
    // The value is this delivery's own if the reply to its save was lost. An operator's retry resets `starts`, and so restarts the count.
    const count = epoch === job.epoch ? saved : 1 + (starts === job.starts - 1 ? saved : 0);
    await storage.save(job, STREAK, `${count} ${job.starts} ${job.epoch}`);
    earlier = count - 1;
  } catch (error) {
    // A storage that cannot save values has no waits either, so `releases` is close enough.
    if (isTransient(error) || hasCode(error, 'lease_lost')) throw error;
  }
  // Every release gives the job a new due time, so it would otherwise start later than `expireAfterMs` allows.
  const totalMs = delaysMs.slice(0, earlier + 1).reduce((sum, ms) => sum + ms, 0);
  const isTooLate = totalMs > expireAfterMs && !hasSteps && job.error === null;
  return { inMs: isTooLate ? null : (delaysMs[earlier] ?? null), hasSteps };
}

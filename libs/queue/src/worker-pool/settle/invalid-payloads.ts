import { hasCode, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { isUndecryptable } from '@orchd/storage/internal';
import { isTransient } from '../../backoff/storage-retry.js';
import { invalidStreak, isReserved, PROCESS_RECORDS, RESERVED, wasRetriedSince } from '../../workflow/saved/reserved.js';
import { savedValues } from '../../workflow/saved/saved-values.js';
import { POLICY } from '../policy.js';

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
    const reserved = new Map<string, string>();
    for await (const values of savedValues(storage, job.id, { of: 'steps' })) {
      for (const { name, text } of values) if (isReserved(name)) reserved.set(name, text ?? '');
      hasSteps ||= values.some(({ name }) => !isReserved(name));
    }
    const streak = invalidStreak.read(reserved.get(RESERVED.invalid));
    const continues = streak.starts === job.starts - 1 && !wasRetriedSince(streak, job, reserved.get(RESERVED.retried));
    // The value is this delivery's own if the reply to its save was lost.
    const count = streak.epoch === job.epoch ? streak.count : 1 + (continues ? streak.count : 0);
    await storage.save(job, RESERVED.invalid, invalidStreak.text(count, job));
    earlier = count - 1;
  } catch (error) {
    // A storage that cannot save values has no waits either, so `releases` is close enough.
    if (isTransient(error) || isUndecryptable(error) || hasCode(error, 'lease_lost')) throw error;
  }
  // Every release gives the job a new due time, so it would otherwise start later than `expireAfterMs` allows.
  const totalMs = delaysMs.slice(0, earlier + 1).reduce((sum, ms) => sum + ms, 0);
  const isTooLate = totalMs > expireAfterMs && !hasSteps && job.error === null;
  return { inMs: isTooLate ? null : (delaysMs[earlier] ?? null), hasSteps };
}

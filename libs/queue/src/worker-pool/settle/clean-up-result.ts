import { hasCode, LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { isTransient } from '../../backoff/storage-retry.js';
import { ResultText, resultText } from '../../job/result-text.js';
import { inWords } from '../../logging/log.js';
import { saveCleanUpResult } from '../../workflow/saved/clean-up-results.js';
import type { DeliveryEvents } from '../delivery-events.js';

/**
 * Returns a function that stores what a child's `onCancel` has returned, or undefined if there is nothing to store. The function rejects only
 * with transient errors, because a result must not fail its clean-up.
 */
export function cleanUpResultWriter(
  storage: StorageAdapter,
  events: DeliveryEvents,
  job: JobRecord,
  value: unknown,
): (() => Promise<void>) | undefined {
  if (job.parent === undefined) return undefined;
  const report = (loss: string): void => events.emitLoss(job, `the value that onCancel returned ${loss}`);
  const { text, losses } = value instanceof ResultText ? value : resultText(value, LIMITS.text);
  if (losses.length > 0) report(`is incomplete: ${losses.join(', ')}`);
  if (text === null || text === 'null') return undefined;
  if (Buffer.byteLength(text) > LIMITS.savedBytes) {
    report(`was dropped, because it exceeds ${LIMITS.savedBytes} bytes as JSON`);
    return undefined;
  }
  return () =>
    saveCleanUpResult(storage, job, text).catch((error: unknown) => {
      if (isTransient(error)) throw error;
      // The lease is also gone if an earlier try of the ack has arrived. The ack finds out which case applies.
      if (!hasCode(error, 'lease_lost')) report(`could not be stored: ${inWords(error)}`);
    });
}

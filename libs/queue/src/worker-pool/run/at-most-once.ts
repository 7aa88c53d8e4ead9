import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { storageRetryMs } from '../../backoff/storage-retry.js';
import { DiscardJob, SnoozeJob } from '../../handler/thrown-outcomes.js';
import { TERMINATED, type Delivery } from '../delivery.js';

/**
 * Runs the handler of an `atMostOnce` job, unless an earlier delivery may have started it. Releases do not count: the pool releases such
 * a job only before its handler starts, or because the handler asked to continue later. A retry by an operator resets the counters.
 */
export async function runAtMostOnce(delivery: Delivery, storage: StorageAdapter, run: () => unknown): Promise<unknown> {
  const { job } = delivery;
  if (job.attempts + job.requeues > 0) throw DiscardJob.fault(notRepeated(job));
  // The WAL delivers a claim before syncing it, so a power failure could erase the evidence of this start. A read waits for the sync (R14).
  const stored = await storage.get(job.id).catch(() => null);
  if (!delivery.isActive) return TERMINATED;
  if (stored?.epoch !== job.epoch || delivery.cancelRequested) throw new SnoozeJob(storageRetryMs(job.releases + 1, () => 0));
  return run();
}

function notRepeated({ error }: JobRecord): string {
  const reason = error === null ? '' : ` (${error.code}: ${error.message})`;
  return `it has been started before${reason}, and its handler has the option atMostOnce`;
}

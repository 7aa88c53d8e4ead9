// A worker's token can cancel only the jobs that it holds, and their descendants. A service that has restarted does not know who holds a job
// until its lease is renewed, so it rejects such a call with `forbidden`.
import { hasCode, type ExtendOutcome, type Lease, type StorageAdapter } from '@orchd/storage/core';

/** Makes the call once more if it is forbidden. It must renew the lease before it cancels anything. */
export function repeatIfForbidden<T>(call: () => Promise<T>): Promise<T> {
  return call().catch((error: unknown) => {
    if (!hasCode(error, 'forbidden')) throw error;
    return call();
  });
}

/** Cancels a job that this worker has claimed. Resolves with `held` if this call has cancelled it, and otherwise with the state of the lease. */
export function cancelHeldJob(storage: StorageAdapter, job: Lease, leaseMs: number): Promise<ExtendOutcome> {
  return repeatIfForbidden(async () => {
    // `cancel` takes no lease, so it could otherwise stop a later delivery, or a later job with the same id.
    const [lease] = await storage.extend([{ lease: job }], leaseMs);
    if (lease === 'held') await storage.cancel(job.id);
    return lease!;
  });
}

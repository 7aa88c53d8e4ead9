import { setDeadline } from '../runtime/deadline.js';
import type { Clock, ExtendOutcome, Lease, StorageAdapter } from '../contract/index.js';

/** A healthy storage must have time to answer, or a job that stalls in every delivery would be released forever. */
const MIN_WAIT_MS = 1000;
/** If the leases may have expired already, a renewal has this long in addition to a lease. */
const PATIENCE_MS = 30_000;

/**
 * Renews the leases of jobs that have not started (R8). Resolves with null if the storage fails or is late, and the caller then releases the
 * jobs. It tries to give up before the leases expire, because an expiry would use a requeue.
 *
 * @param leftMs An estimate of how long the leases last. It decides only how long to wait.
 */
export function renewAfterStall(
  storage: StorageAdapter,
  leases: readonly Lease[],
  { leaseMs, leftMs, clock }: { leaseMs: number; leftMs: number; clock: Clock },
): Promise<ExtendOutcome[] | null> {
  const waitMs = leftMs > 0 ? Math.max(Math.min(leftMs, leaseMs) / 2, MIN_WAIT_MS) : leaseMs + PATIENCE_MS;
  const requests = leases.map((lease) => ({ lease }));
  let cancelDeadline: () => void;
  return new Promise<ExtendOutcome[]>((resolve, reject) => {
    cancelDeadline = setDeadline(waitMs, reject, { clock });
    storage.extend(requests, leaseMs).then(resolve, reject);
  })
    .catch(() => null)
    .finally(() => cancelDeadline());
}

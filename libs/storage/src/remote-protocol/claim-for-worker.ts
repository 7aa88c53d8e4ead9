import { hasCode, type ClaimRequest, type Clock, type JobRecord, type StorageAdapter } from '../contract/index.js';
import { renewAfterStall } from '../outage/renew-after-stall.js';
import { StallWatch } from '../outage/stall-watch.js';

const RETRY_MS = 500;

/**
 * Claims jobs for a worker in another process. That worker cannot know that this process has stalled with the storage's answer, so after a
 * stall it receives only the jobs whose leases could be renewed (R8).
 */
export async function claimForWorker(storage: StorageAdapter, request: ClaimRequest, clock: Clock): Promise<JobRecord[]> {
  // The leases of a storage in this process do not expire while the process stalls.
  if (!storage.capabilities.shared) return storage.claim(request);
  const { leaseMs } = request;
  const stalls = new StallWatch(clock, leaseMs);
  let sentAtMs = clock.monoMs();
  stalls.start();
  try {
    let jobs = await storage.claim(request);
    while (jobs.length > 0 && stalls.hasStalledSince(sentAtMs)) {
      sentAtMs = clock.monoMs();
      const leftMs = (jobs[0]!.startedAt ?? 0) + leaseMs - clock.wallMs();
      const outcomes = (await renewAfterStall(storage, jobs, { leaseMs, leftMs, clock })) ?? [];
      for (const [i, job] of jobs.entries()) if (outcomes[i] !== 'held' && outcomes[i] !== 'lost') void release(storage, job, clock);
      jobs = jobs.filter((_, i) => outcomes[i] === 'held');
      if (clock.monoMs() < sentAtMs + leaseMs) break;
    }
    return jobs;
  } finally {
    stalls.stop();
  }
}

/** Waits through an outage, because an expired lease would use a requeue of a job that has not run. */
async function release(storage: StorageAdapter, job: JobRecord, clock: Clock): Promise<void> {
  try {
    await storage.release(job);
  } catch (error) {
    if (hasCode(error, 'storage_unavailable') || hasCode(error, 'outcome_unknown'))
      clock.setTimer(RETRY_MS, () => void release(storage, job, clock));
  }
}

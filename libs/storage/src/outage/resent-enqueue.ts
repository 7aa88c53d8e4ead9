// Implements the option `resendEnqueues` (ADR 0078).
import { randomUUID } from 'node:crypto';
import type { CheckedJob, EnqueueOutcome } from '../contract/index.js';
import type { Batch, OutageGate } from './outage-gate.js';

/** A batch that always times out causes an outage with each send. */
const MAX_RESENDS = 2;

/** A unique job may have been merged into another, which leaves no trace of it. A handler repeats the call for its children itself. */
export function canResend(jobs: readonly CheckedJob[]): boolean {
  return jobs.every(({ unique, parentEpoch }) => unique === undefined && parentEpoch === undefined);
}

/** @param send must recognize a stored job by its id and fingerprint, even if that id was generated */
export async function enqueueWithResends(
  gate: OutageGate,
  jobs: readonly CheckedJob[],
  send: (jobs: readonly CheckedJob[]) => Promise<readonly EnqueueOutcome[]>,
  batch: Batch,
): Promise<EnqueueOutcome[]> {
  const recognizable = jobs.map((job) => ({ ...job, fingerprint: job.fingerprint ?? randomUUID().slice(0, 8) }));
  const outcomes = await gate.inOrder(() => send(recognizable), batch, MAX_RESENDS);
  const storedEarlier = new Set<string | undefined>();
  return outcomes.map((outcome, i) => {
    const job = jobs[i]!;
    const { id, queue, type } = job;
    // No other call can have used a generated id or a random fingerprint.
    const isOwn = outcome.id === id && (job.hasNewId || job.fingerprint === null);
    if (outcome.created || !(isOwn || storedEarlier.has(job.parent))) return outcome;
    storedEarlier.add(id);
    // The storage skips the descendants of a repeated parent, and gives them its outcome (R21).
    const initialState = job.delayMs > 0 || job.runAt !== null ? 'delayed' : 'ready';
    return { id, queue, type, state: isOwn ? outcome.state : initialState, created: true };
  });
}

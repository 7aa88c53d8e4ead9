import type { CheckedJob, EnqueueOutcome, ImportOutcome } from '../contract/index.js';
import { JobEntry, keysOf, type JobOptions } from './job-entry.js';
import type { Now } from './job-event.js';

/** An enqueue call that has been checked and has reserved its ids and keys, but is not stored yet. */
export interface EnqueuePlan {
  /** One entry per job of the call, in order. Equal requests share an entry. */
  readonly entries: readonly JobEntry[];
  /** The entries that this call creates. */
  readonly fresh: readonly JobEntry[];
}

/** The equivalent of an {@link EnqueuePlan} for an import. */
export interface ImportPlan {
  readonly outcomes: readonly ImportOutcome[];
  readonly fresh: readonly JobEntry[];
}

export function newEntry(job: CheckedJob, options: JobOptions, now: Now): JobEntry {
  const { runAt } = job;
  const delayMs = runAt === null ? job.delayMs : Math.max(0, runAt - now.wall);
  const entry = new JobEntry(job.id, options, job.payload, now.wall, now.wall + delayMs, keysOf(job));
  if (delayMs > 0) {
    entry.state = 'delayed';
    entry.setTimer(runAt ?? now.mono + delayMs, delayMs, runAt !== null);
  }
  return entry;
}

/** Returns the result of the call. Call it once the jobs are stored. */
export function outcomesOf({ entries, fresh }: EnqueuePlan): EnqueueOutcome[] {
  const created = fresh.length === entries.length ? null : new Set(fresh);
  return entries.map((entry) => {
    const { id, state, queue, type } = entry;
    return { id, state, queue, type, created: created === null || created.delete(entry) };
  });
}

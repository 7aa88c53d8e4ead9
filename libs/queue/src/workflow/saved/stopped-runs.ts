// A release leaves no trace in a job, and a requeue does not record its cause. The worker therefore saves why it has stopped a run.
import type { JobRecord, SavedValue } from '@orchd/storage/core';
import { parseStored } from '../../job/job.js';
import { stringify } from '../../job/json-text.js';
import { RESERVED_PREFIXES } from './reserved.js';
import type { StepNote } from './step-note.js';

/** A run overwrites the value of the run this many starts earlier. */
export const MAX_STOPPED_RUNS = 10;

export interface StoppedRun extends Pick<StepNote, 'claimedAt' | 'queuedMs' | 'attempt'> {
  readonly cause: 'shutdown' | 'outage';
  /** When the run was stopped, by the storage's clock. */
  readonly at: number;
  readonly process: string;
  readonly inCleanUp?: true;
}

export function stoppedRunValue(job: JobRecord, cause: StoppedRun['cause'], ranMs: number, process: string): { key: string; text: string } {
  const claimedAt = job.startedAt!;
  const queuedMs = Math.max(0, claimedAt - job.runAt);
  const run: StoppedRun = { cause, claimedAt, queuedMs, attempt: job.attempts + 1, at: claimedAt + Math.floor(ranMs), process };
  return {
    key: `${RESERVED_PREFIXES.stopped}${job.starts % MAX_STOPPED_RUNS}`,
    text: stringify({ ...run, inCleanUp: job.cleanUp && true }),
  };
}

export function isStoppedRun({ name }: SavedValue): boolean {
  return name.startsWith(RESERVED_PREFIXES.stopped);
}

export function stoppedRuns(values: readonly SavedValue[]): StoppedRun[] {
  return values.filter(isStoppedRun).map(({ text }) => parseStored(text!) as StoppedRun);
}

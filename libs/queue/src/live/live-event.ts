import type { ChildCounts, JobProgress, JobState } from '@orchd/storage/core';
import type { Job } from '../job/job.js';

/** Selects the events of one job, or those of all jobs in a queue. */
export type WatchTarget = { readonly id: string } | { readonly queue: string };

/** Something that happened to a job in any process. Events can be lost, and only the stored job is authoritative. */
export type LiveEvent = { readonly id: string; readonly queue: string; readonly type: string } & (
  | {
      readonly kind: 'state';
      /** `deleted` is reported only to a watch of that job. */
      readonly state: JobState | 'deleted';
      /** A watch of one job receives the job with its first event and with a final state, unless the job has been removed. */
      readonly job?: Job;
    }
  | { readonly kind: 'progress'; readonly progress: JobProgress }
  /** Children of the job have been added or have finished. It is reported only to a watch of that job. */
  | { readonly kind: 'children'; readonly childCounts: ChildCounts }
  /** A value that the handler passed to `ctx.send`. */
  | { readonly kind: 'message'; readonly message: unknown }
);

/** Errors that it throws are logged. */
export type LiveListener = (event: LiveEvent) => unknown;

/** An event as it is broadcast. The epoch orders it relative to a read of the job. */
export type WorkerEvent = Exclude<LiveEvent, { kind: 'children' }> & { readonly epoch: number };

/** Reports that a child of the job has finished. Only the storage knows the new counts, so the watchers read the job. */
export interface ParentEvent {
  readonly id: string;
  readonly kind: 'children';
}

export const FINAL_STATES: readonly string[] = ['done', 'dead', 'cancelled'];

/** Workers broadcast arrays of events on this channel. */
export const EVENT_CHANNEL = 'job-events';

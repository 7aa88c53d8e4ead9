import { OrchdError, type JobRecord, type JobState } from '@orchd/storage/core';
import { recognizeAcrossCopies } from '../handler/across-copies.js';
import type { JobFilter } from './job-filter.js';

/** What a bulk action does to each job. `run` stands for run now. */
export type BulkAction = 'retry' | 'run' | 'cancel' | 'delete';

/** Selects the jobs of a bulk action. A field that is present must have a value, so that `undefined` cannot widen the selection by mistake. */
export interface BulkFilter extends JobFilter {
  /**
   * Defaults to all states that the action accepts: `delayed` for `run`, unfinished states for `cancel`, and all but `active` for `delete`.
   * `retry` defaults to `dead`, and also accepts `cancelled`. A job that leaves these states during the action is skipped as `changed`.
   */
  readonly states?: readonly JobState[];
  /**
   * The job finished at least this many milliseconds ago. For an unfinished job, the time since its creation counts. `cancel` and `delete`
   * then skip jobs that are not due yet, unless `states` lists `delayed`, and the open children of a parent that they leave.
   */
  readonly olderThanMs?: number;
}

/** The options of a bulk action. */
export interface BulkOptions {
  /** Only counts the jobs that the action would change. */
  readonly dryRun?: boolean;
  /** Allows an empty filter, which is rejected otherwise. */
  readonly all?: boolean;
  /** Changes at most this many jobs, starting with the lowest ids and the relatives that must go before them. */
  readonly limit?: number;
  /**
   * Ignores jobs that were created after this time on the storage's clock. Pass the `asOf` of a dry run. Defaults to the start of the call.
   * With the filter `olderThanMs: 0`, it also ignores jobs that have finished since.
   */
  readonly asOf?: number;
  /** Continues a stopped action from its `nextCursor`, which is opaque. It requires the `asOf` of the same report. */
  readonly cursor?: string;
  /** Stops the action after the current page. The call then resolves with a report whose `nextCursor` is not null. */
  readonly signal?: AbortSignal;
  /** For `cancel`: also cancels the open descendants of each job, even those that are not in `states`. They are not counted. */
  readonly children?: boolean;
  /** For `run`: also runs jobs that are in `ctx.sleep` or are waiting for their children or a signal. They are skipped by default. */
  readonly stopWaiting?: boolean;
  /**
   * For `retry`: also retries the jobs that would be skipped as `started_over` or `parent_acted`. For `cancel`: skips the clean-up of
   * `onCancel`, even if it has started.
   */
  readonly force?: boolean;
  /**
   * For `run`, `cancel` and `delete`: skips the unstarted runs of schedules that handlers declare, which are included by default. A run is
   * recognized by its id, `TYPE:NAME:TIME`. Other delayed jobs are not skipped.
   */
  readonly keepScheduled?: boolean;
  /** Called after each page. If it is present, the jobs are counted first to obtain `total`. */
  readonly onProgress?: (progress: BulkReport & { readonly total: number }) => void;
  /** Called after each page with the ids of the jobs that it changed, or would change in a dry run. */
  readonly onPage?: (ids: readonly string[]) => void;
  /** @internal Like `onPage`, but receives the jobs as they were listed, which may be only their outline. */
  readonly onJobs?: (jobs: readonly JobRecord[]) => void;
}

/**
 * Why a bulk action left a matching job unchanged.
 *
 * - `payload_removed`: the job cannot be retried without its payload.
 * - `started_over`: it or one of its ancestors was started over, so a copy does its work.
 * - `parent_acted`: an ancestor has continued without its work, or has cleaned up. A filter with `parent` retries such a job.
 * - `cleaned_up`: it was cancelled and has a `cleanUp`, so it cannot be retried.
 * - `cleaning_up`: its clean-up has not finished, or it does the work of an ancestor's clean-up.
 * - `waits_for_group`: it is already due, and waits for a slot in its group.
 * - `waits_for_children`: it waits for its children.
 * - `waits_for_signal`: it waits for a signal.
 * - `sleeping`: it is in `ctx.sleep`.
 * - `already_stopping`: it is running and has already been asked to stop.
 * - `not_due`: it is old enough for `olderThanMs`, but is scheduled for later.
 * - `parent_remains`: it is old enough for `olderThanMs`, but is an open child of a parent that the action leaves.
 * - `scheduled_run`: it is an unstarted run of a declared schedule, and `keepScheduled` is set.
 * - `changed`: it was changed or deleted while the action was running.
 *
 * A parent has continued once it has started a step or a wait after reading the failure, or has saved the step that read it. A bulk retry
 * keeps skipping a dead job after its copy or parent has been deleted, but not a cancelled job.
 */
export type SkipReason =
  | 'payload_removed'
  | 'started_over'
  | 'parent_acted'
  | 'cleaned_up'
  | 'cleaning_up'
  | 'waits_for_group'
  | 'waits_for_children'
  | 'waits_for_signal'
  | 'sleeping'
  | 'already_stopping'
  | 'not_due'
  | 'parent_remains'
  | 'scheduled_run'
  | 'changed';

/** What a bulk action has done. */
export interface BulkReport {
  /** How many jobs were changed, or would be changed in a dry run. */
  readonly count: number;
  /** How many matching jobs were left unchanged, for example because they had just started or must wait for a slot in their group. */
  readonly skipped: number;
  /**
   * How many of the skipped jobs were left for each reason. It is absent if no job was skipped. `missing_key` counts the jobs for which the
   * action depends on saved values or signals that this process cannot decrypt.
   */
  readonly skippedBy?: Readonly<Partial<Record<SkipReason | 'missing_key', number>>>;
  /**
   * For `retry`: how many of the jobs in `count` have a parent that is done, has been deleted or has continued after their failure. That
   * parent may have handled the failure, for example with a refund, so check this number in a dry run. It is absent if it would be zero.
   */
  readonly parentMovedOn?: number;
  /** The ids of up to 20 jobs in `count` that are unstarted runs of declared schedules, if there are any. `keepScheduled` skips such jobs. */
  readonly scheduledRuns?: readonly string[];
  /** Jobs that were created after this time on the storage's clock were ignored. */
  readonly asOf: number;
  /** Null if the action is complete. Otherwise pass it as `cursor`, together with `asOf`, to continue. */
  readonly nextCursor: string | null;
  /** Present if `limit` has stopped the action. Pass it as `cursor`, together with `asOf`, to change further jobs. */
  readonly cursorAtLimit?: string;
}

/** A bulk action failed after it had changed jobs, or may have. Its code is `outcome_unknown`, and its `cause` is the storage's error. */
export class BulkActionError extends OrchdError {
  static {
    recognizeAcrossCopies(this, 'BulkActionError');
  }

  /** @param report counts the changes that the storage confirmed */
  constructor(
    readonly report: BulkReport,
    cause: unknown,
  ) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    const message = `at least ${report.count} jobs were changed before the action failed (${reason}); repeat the call for the rest`;
    super('outcome_unknown', message, { cause });
  }
}

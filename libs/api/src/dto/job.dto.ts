/* eslint-disable @typescript-eslint/consistent-type-definitions -- Unlike an interface, an alias is assignable to Record<string, unknown>. */
import type { Job } from '@orchd/queue';
import type { JobErrorCode, JobState } from '@orchd/storage';
import type { Float } from './float.js';

/** A job as it appears in a list, without its payload, result and log. */
export type ListedJobDto = {
  id: string;
  queue: string;
  type: string;
  state: JobState;
  /** The priority, from 0 to 9. Jobs with a higher priority run first. */
  priority: number;
  /** The `dedupe_key` or `Idempotency-Key` that the job was enqueued with. */
  dedupe_key: string | null;
  /** How many attempts have failed. */
  attempts: number;
  /** How many failed attempts make the job dead. */
  max_attempts: number;
  /** How many times the job was requeued because its worker hung, its lease expired or its process died. */
  requeues: number;
  /** How many times the job may be requeued. */
  max_requeues: number;
  /** How many times a worker released the job without using an attempt, for example during shutdown. */
  releases: number;
  /** How many times the job has started. */
  starts: number;
  /** The fencing token, which increases with every delivery. */
  epoch: number;
  /** Whether the job was asked to stop while it was running. */
  cancel_requested: boolean;
  /** When the job was enqueued, in epoch ms. */
  created_at: number;
  /** When the job is or was due, in epoch ms. */
  run_at: number;
  /** When the job last started, in epoch ms. */
  started_at: number | null;
  /** When the current attempt started, in epoch ms. It is null unless the job is active. */
  running_since: number | null;
  /** When the job finished, in epoch ms. */
  finished_at: number | null;
  /** The progress that the handler last reported. */
  progress: JobProgressDto | null;
  /** The most recent failure. It is kept even if the job succeeds later. */
  error: JobErrorDto | null;
};

/** A job with all of its details. */
export type JobDto = ListedJobDto & {
  payload: unknown;
  /** The last lines that the handler logged, oldest first. */
  log: readonly string[];
  /** The value that the handler returned. */
  result: unknown;
  /** Up to four failures before `error`, oldest first, with shortened messages. */
  earlier_errors: readonly JobErrorDto[];
  /** The strings that were attached to the job when it was enqueued. */
  meta: Readonly<Record<string, string>>;
};

/** The progress of a job, as reported by its handler. */
export interface JobProgressDto {
  /** A number from 0 to 100. */
  readonly percent: Float;
  readonly note: string | null;
}

/** One failure of a job. */
export interface JobErrorDto {
  readonly code: JobErrorCode;
  readonly message: string;
  /** When the failure was recorded, in epoch ms. */
  readonly at: number;
  /** The file, line and process in which the failure occurred, if known. */
  readonly place?: string;
}

/** A page of jobs. */
export interface JobPageDto {
  readonly jobs: readonly ListedJobDto[];
  /** The `cursor` for the next page, or null on the last page. */
  readonly next_cursor: string | null;
}

/** The result of retrying a page of dead jobs. */
export interface RedrivenDto {
  /** The jobs that were dead and are now ready. */
  readonly ids: readonly string[];
  /** The `cursor` for the next page, or null on the last page. */
  readonly next_cursor: string | null;
}

/** A job that has been stored. */
export interface AcceptedJobDto {
  readonly id: string;
  readonly state: JobState;
  readonly queue: string;
  readonly type: string;
}

/** A batch that has been stored. */
export interface AcceptedBatchDto {
  /** The job ids, in the order of the request. */
  readonly ids: readonly string[];
}

export function toAcceptedJobDto({ id, state, queue, type }: AcceptedJobDto): AcceptedJobDto {
  return { id, state, queue, type };
}

/** The fields are ordered for someone who reads the response in a terminal. */
export function toJobDto(job: Job): JobDto {
  const { payload, result, log, meta = {}, earlierErrors = [] } = job;
  const { id, queue, type, state, priority, progress, error, ...rest } = toListedJobDto(job);
  return { id, queue, type, state, priority, payload, ...rest, progress, log, result, error, earlier_errors: earlierErrors, meta };
}

export function toListedJobDto(job: Job): ListedJobDto {
  return {
    id: job.id,
    queue: job.queue,
    type: job.type,
    state: job.state,
    priority: job.priority,
    dedupe_key: job.dedupeKey,
    attempts: job.attempts,
    max_attempts: job.maxAttempts,
    requeues: job.requeues,
    max_requeues: job.maxRequeues,
    releases: job.releases,
    starts: job.starts,
    epoch: job.epoch,
    cancel_requested: job.cancelRequested,
    created_at: job.createdAt,
    run_at: job.runAt,
    started_at: job.startedAt,
    running_since: job.state === 'active' ? job.startedAt : null,
    finished_at: job.finishedAt,
    progress: job.progress,
    error: job.error,
  };
}

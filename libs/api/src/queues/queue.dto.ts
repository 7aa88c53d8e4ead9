import { LIMITS, type JobCounts, type JobState } from '@orchd/storage/core';
import { IsIn, Matches } from 'class-validator';
import { STATE_LIST } from '../jobs/job-request.dto.js';
import { IsInteger } from '../validation/dto-check.js';

/** A queue and its job counts. */
export interface QueueDto {
  readonly queue: string;
  /** A paused queue delivers no jobs to any process. */
  readonly paused: boolean;
  /** When the pause expires, in epoch ms. It is absent if the queue is not paused, or is paused until it is resumed. */
  readonly paused_until?: number;
  /** True if a listed process reports that its handler caused the current pause by throwing `RateLimited`. It is absent otherwise. */
  readonly rate_limited?: boolean;
  readonly ready: number;
  readonly active: number;
  /** When the oldest ready job became due, in epoch ms. It is null if no job is ready. */
  readonly oldest_at: number | null;
  /** How many jobs are due but wait for a slot in their group. They are part of the backlog. It is absent if there are none. */
  readonly waiting_for_slot?: number;
  /** When the oldest of those jobs became due, in epoch ms. It is estimated from a sample, and only with `states=all`. */
  readonly oldest_slot_wait_at?: number;
  /** Present with `states=all`. It includes the jobs that wait for a slot, their children or a signal. */
  readonly delayed?: number;
  /** Present with `states=all`. */
  readonly done?: number;
  /** Present with `states=all`. */
  readonly dead?: number;
  /** Present with `states=all`. */
  readonly cancelled?: number;
}

/** The queues of all processes, sorted by name. */
export interface QueueListDto {
  readonly queues: readonly QueueDto[];
  /** The states whose counts are lower bounds. Present with `states=all`. */
  readonly partial?: readonly JobState[];
  /** How long ago the jobs were counted, in ms. It is absent if they were counted for this request. */
  readonly counts_age_ms?: number;
}

/** The response to `GET /queues?states=all`. */
export interface AllQueuesDto {
  readonly queues: readonly (QueueDto & JobCounts)[];
  /** The states whose counts are lower bounds. */
  readonly partial: readonly JobState[];
  /** How long ago the jobs were counted, in ms. It is absent if they were counted for this request. */
  readonly counts_age_ms?: number;
}

/** Whether a queue is paused. */
export interface PausableQueueDto {
  readonly queue: string;
  /** A paused queue delivers no jobs to any process. */
  readonly paused: boolean;
}

/** A queue that has just been paused. */
export interface PausedQueueDto extends PausableQueueDto {
  /** False if this process knows of no job, worker or schedule for the queue, which suggests a typo in the name. */
  readonly known: boolean;
  /** When the pause expires, in epoch ms. It is absent if the queue is paused until it is resumed. */
  readonly paused_until?: number;
}

/** The query parameters of `GET /queues`. */
export class ListQueuesQueryDto {
  /** With `all`, every queue that has jobs is listed, with counts for all six states. */
  @IsIn(['all'])
  readonly states?: 'all';
}

/** The query parameters of `GET /queues/:queue/counts`. */
export class CountsQueryDto {
  /** The states to count, separated by commas. `ready` and `active` are the cheapest. Default: all six. */
  @Matches(STATE_LIST)
  readonly states?: string;
}

/** The query parameters of `POST /queues/{queue}/pause`. */
export class PauseQueueQueryDto {
  /** Resumes the queue after this many milliseconds. It never shortens an existing pause. Default: the pause does not expire. */
  @IsInteger(1, LIMITS.durationMs)
  readonly for_ms?: number;
}

import { ID_PATTERN, LIMITS, QUEUE_PATTERN, TYPE_PATTERN, type ExtendOutcome } from '@orchd/storage/core';
import { IsBoolean, IsDefined, Length, Matches, Allow } from 'class-validator';
import { IsInteger, Satisfies } from '../validation/dto-check.js';
import type { Float } from '../http/operation.js';

const MAX_WAIT_MS = 30_000;
const MAX_CLAIMED = 1000;
const MIN_LEASE_MS = 100;
const MAX_LEASE_MS = 86_400_000;

function Strings(minItems: number, maxItems: number, pattern: RegExp): PropertyDecorator {
  const isItem = (item: unknown): boolean => typeof item === 'string' && pattern.test(item);
  return Satisfies((value) => Array.isArray(value) && value.length >= minItems && value.length <= maxItems && value.every(isItem), {
    type: 'array',
    minItems,
    maxItems,
    items: { type: 'string', pattern: pattern.source },
  });
}

/** A worker's request for jobs. */
export class ClaimRequestDto {
  /** Default: `default`. */
  @Matches(QUEUE_PATTERN)
  readonly queue?: string | null;

  /** The job types that the worker can run. Default: all types. */
  @Strings(1, LIMITS.claimTypes, TYPE_PATTERN)
  readonly types?: readonly string[] | null;

  /** The largest number of jobs to return. Default: 1. */
  @IsInteger(1, MAX_CLAIMED)
  readonly limit?: number | null;

  /** How long to wait if no job is ready. Default: 0. */
  @IsInteger(0, MAX_WAIT_MS)
  readonly wait_ms?: number | null;

  /** How long the worker keeps the jobs without extending their leases. Default: 30,000. */
  @IsInteger(MIN_LEASE_MS, MAX_LEASE_MS)
  readonly lease_ms?: number | null;

  /** Makes the claim safe to repeat. Use a new random key for each claim. */
  @Length(1, 255)
  readonly key?: string | null;

  /** A name that is unique to the worker's process, such as its host and process id. */
  @Matches(/^[!-~]{1,128}$/)
  readonly worker?: string | null;
}

/** Identifies one delivery of a job. */
export class LeaseDto {
  @IsDefined()
  @Matches(ID_PATTERN)
  readonly id!: string;

  /** The epoch that the claim returned. */
  @IsDefined()
  @IsInteger(0)
  readonly epoch!: number;
}

/** A worker's heartbeat for one job. */
export class ExtendRequestDto extends LeaseDto {
  /** How long the lease lasts from now. Default: 30,000. */
  @IsInteger(MIN_LEASE_MS, MAX_LEASE_MS)
  readonly lease_ms?: number | null;

  // The reports have no rules, because an odd value must not cost a worker its lease.

  /** The percentage of the work that is done. It is clamped to 0-100. */
  @Allow()
  readonly progress?: Float | null;

  /** Describes the progress, and is truncated to 500 characters. Without `progress`, the job keeps its last percentage. */
  @Allow()
  readonly note?: string | null;

  /** Lines to append to the job's log, which keeps the last 20 lines of up to 500 characters. */
  @Allow()
  readonly log?: readonly string[] | null;
}

/** Reports that a job is done. */
export class AckRequestDto extends LeaseDto {
  /** Any JSON value. */
  @Allow()
  readonly result?: unknown;
}

/** Reports a failed attempt. */
export class NackRequestDto extends LeaseDto {
  /** The error message. If it has more than 2,000 characters, its start and its end are stored. */
  @Allow()
  readonly message?: string | null;

  /** The delay before the next attempt. Default: the job's backoff. */
  @IsInteger(0, LIMITS.durationMs)
  readonly retry_in_ms?: number | null;

  /** Makes the job dead, even if it has attempts left. */
  @IsBoolean()
  readonly dead?: boolean | null;
}

/** Returns a job to its queue without using an attempt. */
export class ReleaseRequestDto extends LeaseDto {
  /** How long the job waits before it is ready again. Default: 0. */
  @IsInteger(0, LIMITS.durationMs)
  readonly in_ms?: number | null;
}

/** A job that a worker has claimed. */
export interface ClaimedJobDto {
  readonly id: string;
  /** The fencing token of this delivery. Compare it only with epochs of the same job. It needs a 64-bit integer. */
  readonly epoch: number;
  readonly queue: string;
  readonly type: string;
  readonly payload: unknown;
  readonly meta: Readonly<Record<string, string>>;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  readonly max_attempts: number;
  /** The time limit of this attempt, or 0 if there is none. */
  readonly timeout_ms: number;
}

/** The result of a claim. */
export interface ClaimedDto {
  /** It is empty if no job was ready in time. */
  readonly jobs: readonly ClaimedJobDto[];
}

/** The state of a lease after a heartbeat. */
export interface ExtendedDto {
  readonly status: ExtendOutcome;
}

/** Confirms that an outcome has been stored. */
export interface SettledDto {
  readonly status: 'ok';
}

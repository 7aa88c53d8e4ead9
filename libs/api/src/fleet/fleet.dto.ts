import type { ProcessState } from '@orchd/queue';
import { LIMITS } from '@orchd/storage/core';
import { IsDefined, isInt, isObject, max, min } from 'class-validator';
import { IsInteger, Nested, Satisfies } from '../validation/dto-check.js';

/** A rate limit: at most `jobs` deliveries in any period of `per_ms`, across all processes. */
export class RateDto {
  /** The number of deliveries. */
  @IsDefined()
  @IsInteger(1, LIMITS.rateJobs)
  readonly jobs!: number;

  /** The length of the period, in ms. */
  @IsDefined()
  @IsInteger(1, LIMITS.ratePerMs)
  readonly per_ms!: number;
}

/** Settings that replace those from the code of all processes. A field that is absent keeps each process's own value. */
export class QueueOverrideDto {
  /** How many jobs of the queue each process runs at a time. It does not make a process serve a new queue. */
  @IsInteger(0, LIMITS.claim)
  readonly workers?: number;

  /** The rate limit, or null for none. */
  @Satisfies((value) => value === null || isObject(value), { type: 'object', nullable: true })
  @Nested(() => RateDto)
  readonly rate?: RateDto | null;

  /** How many jobs of the queue can be active across all processes, or null for no limit. */
  @Satisfies((value) => value === null || (isInt(value) && min(value, 1) && max(value, LIMITS.maxActive)), {
    type: 'integer',
    nullable: true,
    minimum: 1,
    maximum: LIMITS.maxActive,
  })
  readonly max_active?: number | null;
}

/** An override, with the version that it replaces. */
export class QueueOverrideRequestDto extends QueueOverrideDto {
  /** The request fails with 409 unless the settings still have this version, or already have these values. */
  @IsInteger(0)
  readonly if_version?: number;
}

/** The query parameters of `DELETE /queue-settings/:queue`. */
export class ResetQueueQueryDto {
  /** The request fails with 409 if the queue has an override with another version. */
  @IsInteger(0)
  readonly if_version?: number;
}

/** The settings of a queue in the code or configuration of a process. */
export interface OwnSettingsDto {
  readonly workers: number;
  readonly rate: RateDto | null;
  readonly max_active: number | null;
}

/** Settings that several processes have in common. */
export interface SharedSettingsDto extends OwnSettingsDto {
  /** The ids of the processes. */
  readonly processes: readonly string[];
}

/** A queue that a process serves. */
export interface ServedQueueDto extends OwnSettingsDto {
  readonly queue: string;
}

/** A job that a process was running at its last heartbeat. */
export interface RunningJobDto {
  readonly id: string;
  readonly type: string;
  readonly queue: string;
  readonly ran_ms: number;
}

/** The settings of a queue across all processes. */
export interface QueueSettingsDto {
  readonly queue: string;
  /** What an operator has set for all processes, or null. */
  readonly override: QueueOverrideDto | null;
  /** The value to pass as `if_version`. It is 0 if there is no override. Versions have no order. */
  readonly version: number;
  /** Each distinct combination of settings from code. */
  readonly from_code: readonly SharedSettingsDto[];
  /** The limits that differ between processes and are not overridden. */
  readonly disagreements: readonly ('rate' | 'max_active')[];
}

/** The queues that a process serves or an operator has overridden, sorted by name. */
export interface QueueSettingsListDto {
  readonly queues: readonly QueueSettingsDto[];
}

/** A process with workers, as of its last heartbeat. A worker that uses `POST /work` has no host, pid, version or memory figure. */
export interface ProcessDto {
  /** It also appears as the `owner` of the process's jobs. */
  readonly id: string;
  readonly host: string | null;
  readonly pid: number | null;
  /** The version of orchd. */
  readonly version: string | null;
  /** `draining` means that it claims no more jobs. `missing` means that it was killed, is frozen or cannot reach the storage. */
  readonly state: ProcessState;
  /** Whether an operator has stopped the process from claiming. */
  readonly stopped: boolean;
  /** When it started to claim jobs, in epoch ms. */
  readonly started_at: number;
  /** When its last heartbeat was stored, in epoch ms. */
  readonly last_heartbeat_at: number;
  /** The first 250 queues that it serves, with its own settings. `GET /queue-settings` lists the overrides. */
  readonly queues: readonly ServedQueueDto[];
  /** How many jobs it was running. */
  readonly busy: number;
  /** The 20 jobs that had been running longest. */
  readonly running: readonly RunningJobDto[];
  /** The resident set size. */
  readonly memory_bytes: number | null;
  /** How long its writes to the storage have taken at least, in the last 10 seconds. It is absent if the process does not report it. */
  readonly storage_latency_ms?: number;
  /** The ids of its encryption keys. It encrypts with the first one, unless that is `none`, and decrypts with all. Absent without keys. */
  readonly encryption_key_ids?: readonly string[];
  /**
   * Present if the service cannot decrypt the heartbeat. Only `id`, `last_heartbeat_at`, the first key and whether the process is missing are
   * then known. The other fields are null, 0 or empty.
   */
  readonly unreadable?: true;
  /** The job types that it claims. It is absent for a worker that uses `POST /work`, and if the list is too long. */
  readonly types?: readonly string[];
}

/** The processes with workers, sorted by id. */
export interface ProcessListDto {
  readonly processes: readonly ProcessDto[];
}

/** The process that an action was applied to. */
export interface ProcessIdDto {
  readonly id: string;
}

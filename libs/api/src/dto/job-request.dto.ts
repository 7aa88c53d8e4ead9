import type { JobRequest } from '@orchd/queue';
import { DEDUPE_KEY_MAX, ID_PATTERN, LIMITS, QUEUE_PATTERN, TYPE_PATTERN } from '@orchd/storage';
import {
  Allow,
  ArrayMaxSize,
  ArrayMinSize,
  IsArray,
  IsDefined,
  isInt,
  IsInt,
  IsObject,
  isString,
  Length,
  Matches,
  Max,
  min,
  Min,
} from 'class-validator';
import { Nested, Satisfies, StringValues } from '../validation/decorators.js';

const DAY_MS = 86_400_000;

/** The delays between the attempts of a job. */
export class BackoffDto {
  /** The delay before the second attempt, in ms. It doubles with each further attempt. */
  @IsInt()
  @Min(0)
  @Max(DAY_MS)
  readonly base_ms?: number;

  /** The longest delay, in ms. */
  @IsInt()
  @Min(0)
  @Max(DAY_MS)
  readonly cap_ms?: number;
}

/** A job to enqueue. */
export class JobRequestDto {
  /** The job type, which selects the handler. */
  @IsDefined()
  @Matches(TYPE_PATTERN)
  readonly type!: string;

  /** Any JSON value, nested at most 1,000 levels deep. Numbers are double-precision floats. */
  @Allow()
  readonly payload?: unknown;

  /** The job id. Repeating a request with the same id and body returns the existing job. Default: a new UUIDv7. */
  @Matches(ID_PATTERN)
  readonly id?: string;

  /** The queue name. Default: the handler's queue, or `default`. */
  @Matches(QUEUE_PATTERN)
  readonly queue?: string;

  /** Jobs with a higher priority run first. Default: 5. */
  @IsInt()
  @Min(0)
  @Max(9)
  readonly priority?: number;

  /** How long to wait before the job runs, in ms. It cannot be combined with `run_at`. */
  @IsInt()
  @Min(0)
  @Max(LIMITS.durationMs)
  readonly delay_ms?: number;

  /** When to run the job, as epoch ms or an ISO 8601 string with a zone. A past time means now. It cannot be combined with `delay_ms`. */
  // The queue parses the string, and its errors are more specific than a format check could be.
  @Satisfies((value) => isString(value) || (isInt(value) && min(value, 0)), {
    oneOf: [
      { type: 'integer', minimum: 0 },
      { type: 'string', format: 'date-time' },
    ],
  })
  readonly run_at?: number | string;

  /** How many failed attempts make the job dead. */
  @IsInt()
  @Min(1)
  @Max(LIMITS.attempts)
  readonly max_attempts?: number;

  /** How many times the job may be requeued after its worker hangs or crashes. */
  @IsInt()
  @Min(0)
  @Max(LIMITS.attempts)
  readonly max_requeues?: number;

  /** The time limit for one attempt, in ms. Default: 0, which uses the handler's limit if it has one. */
  @IsInt()
  @Min(0)
  @Max(DAY_MS)
  readonly timeout_ms?: number;

  /** The delays between attempts. */
  @IsObject()
  @Nested(() => BackoffDto)
  readonly backoff?: BackoffDto;

  /** Repeating a request with the same key and body returns the existing job. The `Idempotency-Key` header sets the same key. */
  @Length(1, DEDUPE_KEY_MAX)
  readonly dedupe_key?: string;

  /** Up to 16 strings for the handler and for operators, such as a request id. They are not compared when a request is repeated. */
  @IsObject()
  @StringValues(LIMITS.metaValue)
  readonly meta?: Readonly<Record<string, string>>;
}

/** Jobs to enqueue atomically. */
export class BatchRequestDto {
  /** The jobs. If one of them is invalid, none is enqueued. */
  // There is no @Nested(), because readBatch validates the jobs in slices and yields to the event loop between them.
  @IsDefined()
  @IsArray()
  @ArrayMinSize(1)
  @ArrayMaxSize(LIMITS.batch)
  readonly jobs!: readonly JobRequestDto[];
}

export function toJobRequest(job: JobRequestDto): JobRequest {
  return {
    id: job.id,
    type: job.type,
    payload: job.payload,
    queue: job.queue,
    priority: job.priority,
    delayMs: job.delay_ms,
    runAt: job.run_at,
    maxAttempts: job.max_attempts,
    maxRequeues: job.max_requeues,
    timeoutMs: job.timeout_ms,
    backoff: job.backoff && { baseMs: job.backoff.base_ms, capMs: job.backoff.cap_ms },
    dedupeKey: job.dedupe_key,
    meta: job.meta,
  };
}

import type { JobGroup, JobRequest } from '@orchd/queue';
import { DEDUPE_KEY_MAX, ID_PATTERN, JOB_STATES, LIMITS, QUEUE_PATTERN, TYPE_PATTERN } from '@orchd/storage/core';
import {
  Allow,
  ArrayMaxSize,
  ArrayMinSize,
  IsArray,
  IsBoolean,
  IsDefined,
  IsIn,
  isInt,
  isObject,
  IsObject,
  isString,
  length,
  Length,
  Matches,
  min,
} from 'class-validator';
import { IsInteger, Nested, Satisfies, StringValues } from '../validation/dto-check.js';

const DAY_MS = 86_400_000;
/** The queue hashes keys that a storage cannot hold. This limit only keeps a key short enough to look it up in a URL. */
export const MAX_KEY_LENGTH = 4096;
export const STATE_LIST = new RegExp(`^(${JOB_STATES.join('|')})(,(${JOB_STATES.join('|')}))*$`);

const KEY_FORMS = [
  { type: 'string', minLength: 1, maxLength: MAX_KEY_LENGTH },
  { type: 'integer', minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER },
] as const;

function isKey(value: unknown): boolean {
  return Number.isSafeInteger(value) || length(value, 1, MAX_KEY_LENGTH);
}

/** The queue parses a string, and its errors are more specific than a format check could be. */
export function IsTimestamp(): PropertyDecorator {
  return Satisfies((value) => isString(value) || (isInt(value) && min(value, 0)), {
    oneOf: [
      { type: 'integer', minimum: 0 },
      { type: 'string', format: 'date-time' },
    ],
  });
}

/** The delays between the attempts of a job. */
export class BackoffDto {
  /** The delay before the second attempt, in ms. It doubles with each further attempt. */
  @IsInteger(0, DAY_MS)
  readonly base_ms?: number;

  /** The longest delay, in ms. */
  @IsInteger(0, DAY_MS)
  readonly cap_ms?: number;
}

/** A group can start `jobs` jobs at once after a quiet period, and then one every `per_ms / jobs`. Retries count. */
export class GroupRateDto {
  @IsDefined()
  @IsInteger(1, LIMITS.rateJobs)
  readonly jobs!: number;

  @IsDefined()
  @IsInteger(1, LIMITS.groupRatePerMs)
  readonly per_ms!: number;
}

/** Limits how many related jobs of a queue run at the same time, across all processes. */
export class GroupDto {
  /** Identifies the group within the job's queue, for example by a tenant's id. 42 is the same as "42". */
  @IsDefined()
  @Satisfies(isKey, { oneOf: KEY_FORMS })
  readonly key!: string | number;

  /** How many jobs of the group may run at a time. With 1, they run in order. */
  @IsDefined()
  @IsInteger(1, LIMITS.groupLimit)
  readonly limit!: number;

  /** How often the group may start a job. It is ignored when requests are compared. Default: the handler's `groupRate`, or no limit. */
  @IsObject()
  @Nested(() => GroupRateDto)
  readonly rate?: GroupRateDto;

  /** The job keeps its slot from its first start until it has finished. Default: the handler's `groupKeepSlot`, or false. */
  @IsBoolean()
  readonly keep_slot?: boolean;
}

/** Gives a repeat's payload and meta to a key holder that has not started, and postpones the holder to the repeat's run time. */
export class ReplaceDto {
  /** The holder is postponed to at most this long after its creation, in ms. */
  @IsDefined()
  @IsInteger(0, LIMITS.durationMs)
  readonly max_delay_ms!: number;
}

/** A key that only one job of a type can hold at a time. */
export class UniqueDto {
  /** Any string, such as a URL, or an integer. Jobs of different types can use the same key. */
  @IsDefined()
  @Satisfies(isKey, { oneOf: KEY_FORMS })
  readonly key!: string | number;

  /** When the job releases the key. Default: `finished`. */
  @IsIn(['started', 'finished'])
  readonly until?: 'started' | 'finished';

  /** Without this, a repeat leaves the holder unchanged. */
  @IsObject()
  @Nested(() => ReplaceDto)
  readonly replace?: ReplaceDto;
}

/** Combines a burst of requests into one job, which gets the last payload. */
export class DebounceDto {
  /** Requests with the same type and key are combined. */
  @IsDefined()
  @Satisfies(isKey, { oneOf: KEY_FORMS })
  readonly key!: string | number;

  /** The job runs once no request has arrived for this long, in ms. */
  @IsDefined()
  @IsInteger(0, LIMITS.durationMs)
  readonly ms!: number;

  /** The job is due at most this long after the first request, in ms. Default: ten times `ms`. */
  @IsInteger(0, LIMITS.durationMs)
  readonly max_ms?: number;
}

/** The rules of the options that several requests have: a new job, a schedule for its jobs, and a change of a job. */
const JOB_OPTIONS = {
  queue: [Matches(QUEUE_PATTERN)],
  meta: [IsObject(), StringValues(LIMITS.metaValue)],
  priority: [IsInteger(0, 9)],
  max_attempts: [IsInteger(1, LIMITS.attempts)],
  max_requeues: [IsInteger(0, LIMITS.attempts)],
  timeout_ms: [IsInteger(0, DAY_MS)],
  backoff: [IsObject(), Nested(() => BackoffDto)],
  group: [Satisfies((value) => isObject(value) || isKey(value), { oneOf: [...KEY_FORMS, { type: 'object' }] }), Nested(() => GroupDto)],
  remove_on_done: [IsBoolean()],
  remove_on_dead: [IsBoolean()],
} satisfies Record<string, PropertyDecorator[]>;

/** Validates a field by the rules that `JOB_OPTIONS` has for its name. */
export function JobOption(): (target: object, name: keyof typeof JOB_OPTIONS) => void {
  // Stacked decorators are applied from the bottom up, and these follow the same order.
  return (target, name) => JOB_OPTIONS[name].toReversed().forEach((decorate) => decorate(target, name));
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
  @JobOption()
  readonly queue?: string;

  /** Jobs with a higher priority run first. Default: 5. */
  @JobOption()
  readonly priority?: number;

  /** How long to wait before the job runs, in ms. It cannot be combined with `run_at`. */
  @IsInteger(0, LIMITS.durationMs)
  readonly delay_ms?: number;

  /** When to run the job, as epoch ms or an ISO 8601 string with a zone. A past time means now. It cannot be combined with `delay_ms`. */
  @IsTimestamp()
  readonly run_at?: number | string;

  /** How many failed attempts make the job dead. */
  @JobOption()
  readonly max_attempts?: number;

  /** How many times the job may be requeued after its worker hangs or crashes. */
  @JobOption()
  readonly max_requeues?: number;

  /** The time limit for one attempt, in ms. Default: 0, which uses the handler's limit if it has one. */
  @JobOption()
  readonly timeout_ms?: number;

  /** The delays between attempts. */
  @JobOption()
  readonly backoff?: BackoffDto;

  /** Repeating a request with the same key and body returns the existing job. The `Idempotency-Key` header sets the same key. */
  @Length(1, DEDUPE_KEY_MAX)
  readonly dedupe_key?: string;

  /** Up to 16 strings for the handler and for operators, such as a request id. They are not compared when a request is repeated. */
  @JobOption()
  readonly meta?: Readonly<Record<string, string>>;

  /** Deletes the job as soon as it is done. A child or a job with a dedupe key keeps a record without payload until it is pruned. */
  @JobOption()
  readonly remove_on_done?: boolean;

  /** Like `remove_on_done`, for a job that becomes dead. */
  @JobOption()
  readonly remove_on_dead?: boolean;

  /** The job's group. A string or an integer is a key, and takes its limit from the handler's `groupLimit`. */
  @JobOption()
  readonly group?: string | number | GroupDto;

  /** While another job holds this key, the request returns that job. It cannot be combined with `id`, `dedupe_key` or `children`. */
  @IsObject()
  @Nested(() => UniqueDto)
  readonly unique?: UniqueDto;

  /** It cannot be combined with `id`, `dedupe_key`, `unique`, `children`, `delay_ms` or `run_at`. */
  @IsObject()
  @Nested(() => DebounceDto)
  readonly debounce?: DebounceDto;

  /** Jobs that must finish before this one runs. They can have children too, up to 100 levels deep and 10,000 jobs in a request. */
  // There is no @Nested(), because `readJobTree` also checks each child's payload, and yields to the event loop between children.
  @IsArray()
  @ArrayMaxSize(LIMITS.batch - 1)
  readonly children?: readonly JobRequestDto[];

  /** The job runs after this long even if some of its children are still open, in ms. Default: no limit. */
  @IsInteger(1, LIMITS.durationMs)
  readonly children_timeout_ms?: number;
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

/** The fields of a job to change. Absent fields keep their values. */
export class JobChangeDto {
  /** Replaces the whole payload. */
  @Allow()
  readonly payload?: unknown;

  /** A ready job moves to the end of its new priority. */
  @JobOption()
  readonly priority?: number;

  /** When to run the job, as epoch ms or an ISO 8601 string with a zone. A past time means now. Only a waiting job accepts it. */
  @IsTimestamp()
  readonly run_at?: number | string;
}

function toJobGroup({ key, limit, rate, keep_slot: keepSlot }: GroupDto): JobGroup {
  return {
    key: String(key),
    limit,
    ...(rate && { rate: { jobs: rate.jobs, perMs: rate.per_ms } }),
    ...(keepSlot !== undefined && { keepSlot }),
  };
}

export function toGroupDto({ key, limit, rate, keepSlot }: JobGroup): GroupDto & { readonly key: string } {
  const dto = { key, limit, ...(rate && { rate: { jobs: rate.jobs, per_ms: rate.perMs } }) };
  return keepSlot === undefined ? dto : { ...dto, keep_slot: keepSlot };
}

/** What differs in the copy of a job that is started over. */
export class StartOverDto {
  /** Replaces the whole payload. By default the copy has the stored payload. */
  @Allow()
  readonly payload?: unknown;

  /** Also accepts a job that is done, and so repeats its work. Default: false. */
  @IsBoolean()
  readonly done?: boolean;
}

/** The caller adds the children, after validating each of them. */
export function toJobRequest(job: JobRequestDto): JobRequest {
  const { group, unique, debounce } = job;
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
    removeOnDone: job.remove_on_done,
    removeOnDead: job.remove_on_dead,
    group: typeof group === 'object' ? toJobGroup(group) : group,
    unique: unique && { key: unique.key, until: unique.until, replace: unique.replace && { maxDelayMs: unique.replace.max_delay_ms } },
    debounce: debounce && { key: debounce.key, ms: debounce.ms, maxMs: debounce.max_ms },
    childrenTimeoutMs: job.children_timeout_ms,
  };
}

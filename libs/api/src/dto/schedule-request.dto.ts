import type { ScheduleRequest, ScheduleTiming } from '@orchd/queue';
import { LIMITS, QUEUE_PATTERN, TYPE_PATTERN } from '@orchd/storage';
import { Allow, IsDefined, isIn, isInt, IsInt, IsObject, Length, Matches, max, Max, min, Min } from 'class-validator';
import { invalidField } from '../http-problem.js';
import { Satisfies, StringValues } from '../validation/decorators.js';

const MISSED_POLICIES = ['one', 'none'];
const MAX_MISSED_RUNS = 100;

/** When a schedule runs. Exactly one of `cron` and `every_ms` is required. */
export class ScheduleTimingDto {
  /** A cron expression with five fields, or six with the seconds first. */
  @Length(1, 500)
  readonly cron?: string;

  /** The IANA time zone for `cron`. Default: UTC. */
  @Length(1, 64)
  readonly time_zone?: string;

  /** The interval, in ms. The schedule runs at every multiple of it since the Unix epoch. */
  @IsInt()
  @Min(1000)
  @Max(LIMITS.durationMs)
  readonly every_ms?: number;
}

/** A schedule to create or replace. Exactly one of `cron` and `every_ms` is required. */
export class ScheduleRequestDto extends ScheduleTimingDto {
  /** The type of the jobs, which selects the handler. */
  @IsDefined()
  @Matches(TYPE_PATTERN)
  readonly type!: string;

  /** The queue of the jobs. Default: the handler's queue. */
  @Matches(QUEUE_PATTERN)
  readonly queue?: string;

  /** The payload of the jobs: any JSON value, nested at most 1,000 levels deep. */
  @Allow()
  readonly payload?: unknown;

  /** Up to 16 strings that are attached to every job. */
  @IsObject()
  @StringValues(LIMITS.metaValue)
  readonly meta?: Readonly<Record<string, string>>;

  /** What to enqueue after an outage: `one` job for all missed runs (the default), `none`, or one job for each of the last N runs. */
  @Satisfies((value) => isIn(value, MISSED_POLICIES) || (isInt(value) && min(value, 1) && max(value, MAX_MISSED_RUNS)), {
    oneOf: [
      { type: 'string', enum: MISSED_POLICIES },
      { type: 'integer', minimum: 1, maximum: MAX_MISSED_RUNS },
    ],
  })
  readonly missed?: 'one' | 'none' | number;

  /** The request fails with 409 unless the schedule still has this version. Use 0 to require that it does not exist. */
  @IsInt()
  @Min(0)
  @Max(Number.MAX_SAFE_INTEGER)
  readonly if_version?: number;
}

export function toScheduleTiming({ cron, time_zone: timeZone, every_ms: everyMs }: ScheduleTimingDto): ScheduleTiming {
  if ((cron === undefined) === (everyMs === undefined)) throw invalidField('cron', 'exactly one of cron and every_ms is required');
  return { cron, timeZone, everyMs };
}

export function toScheduleRequest(schedule: ScheduleRequestDto): ScheduleRequest {
  const { type, queue, payload, meta, missed } = schedule;
  return { type, queue, payload, meta, missed, ...toScheduleTiming(schedule) };
}

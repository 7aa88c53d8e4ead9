import type { ScheduleDto } from '@orchd/api';

/** The fields of `POST /jobs` that the command line sets. */
export interface JobRequestDto {
  readonly type: string;
  readonly payload?: unknown;
  readonly queue?: string;
  readonly priority?: number;
  readonly delay_ms?: number;
  readonly run_at?: number | string;
  readonly dedupe_key?: string;
  readonly max_attempts?: number;
  readonly meta?: Readonly<Record<string, string>>;
}

/** The body of `PUT /schedules/:name`. */
export interface ScheduleRequestDto extends Pick<JobRequestDto, 'type' | 'payload' | 'queue' | 'meta'> {
  readonly cron?: string;
  readonly time_zone?: string;
  readonly every_ms?: number;
  readonly missed?: ScheduleDto['missed'];
  readonly if_version?: number;
}

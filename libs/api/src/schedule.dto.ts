import type { Schedule } from '@orchd/queue';

/** What a list shows of a schedule. */
export type ListedScheduleDto = Omit<Fields, StatusField> & Partial<Pick<Fields, StatusField>>;
type Fields = ReturnType<typeof toListedScheduleDto>;
/** Version 0.2.0 does not send these fields. */
type StatusField = 'effective_queue' | 'overdue' | 'recent_runs' | 'warnings';

export interface ScheduleDto extends ListedScheduleDto, Pick<Schedule, 'payload' | 'meta'> {
  /** Three, unless it is paused; epoch ms. */
  readonly next_runs: readonly number[];
}

export interface SchedulesDto {
  readonly schedules: readonly ListedScheduleDto[];
}

export function toListedScheduleDto(schedule: Schedule) {
  return {
    name: schedule.name,
    source: schedule.source,
    type: schedule.type,
    queue: schedule.queue,
    cron: schedule.cron,
    time_zone: schedule.timeZone,
    every_ms: schedule.everyMs,
    missed: schedule.missed,
    paused: schedule.paused,
    version: schedule.version,
    next_at: schedule.nextAt,
    last_at: schedule.lastAt,
    last_job_id: schedule.lastJobId,
    effective_queue: schedule.effectiveQueue,
    overdue: schedule.overdue,
    recent_runs: schedule.recentRuns?.map(({ at, state, jobId }) => ({ at, state, job_id: jobId })) ?? null,
    warnings: schedule.warnings,
  };
}

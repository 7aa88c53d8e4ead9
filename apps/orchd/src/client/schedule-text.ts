import type { ListedScheduleDto, ScheduleDto } from '@orchd/api';
import { age, plain, table } from '../cli/text.js';

/** A run that is later than this is waiting for a process that can handle it. */
const OVERDUE_MS = 10_000;

/** The output of `schedules list`. */
export function scheduleTable(schedules: readonly ListedScheduleDto[]): string {
  const rows = schedules.map((schedule) => [schedule.name, schedule.source, schedule.type, timing(schedule), nextRun(schedule)].map(plain));
  return table(['NAME', 'SOURCE', 'TYPE', 'WHEN', 'NEXT'], rows);
}

/** The output of `schedules show`. */
export function describeSchedule(schedule: ScheduleDto): string {
  const facts: readonly (readonly [string, string | number | null])[] = [
    ['name', schedule.name],
    ['type', schedule.type],
    ['queue', schedule.queue],
    ['when', timing(schedule)],
    ['missed', schedule.missed],
    ['payload', JSON.stringify(schedule.payload)],
    ...Object.entries(schedule.meta).map(([name, value]) => ['meta', `${name}=${value}`] as const),
    ['version', schedule.version],
    ['last job', schedule.last_job_id],
    ['next', nextRun(schedule)],
    ...schedule.next_runs.filter((at) => at !== schedule.next_at).map((at) => ['then', timestamp(at)] as const),
  ];
  return facts.map(([name, value]) => (value === null ? '' : `${name.padEnd(10)}${plain(String(value))}\n`)).join('');
}

function timing({ cron, time_zone: zone, every_ms: everyMs }: ListedScheduleDto): string {
  if (everyMs === null) return `${cron} ${zone}`;
  return `every ${everyMs % 1000 === 0 ? age(everyMs) : `${everyMs} ms`}`;
}

function nextRun({ paused, next_at: at }: ListedScheduleDto): string {
  if (at === null) return paused ? 'paused' : 'never';
  const lateMs = Date.now() - at;
  return lateMs > OVERDUE_MS ? `overdue by ${age(lateMs)}; check that a process serves its type and queue` : timestamp(at);
}

function timestamp(at: number): string {
  return `${new Date(at).toISOString()}, in ${age(at - Date.now())}`;
}

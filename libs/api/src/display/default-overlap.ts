import type { ScheduleRequestDto } from '../schedules/schedule.dto.js';

/**
 * The overlapping runs of a hung script would take every worker, so `http` schedules skip them. A number in `missed` asks for a job for
 * each missed run, of which `skip` would enqueue only the latest.
 */
export function defaultOverlap({ type, missed }: Pick<ScheduleRequestDto, 'type' | 'missed'>): 'allow' | 'skip' {
  return type === 'http' && typeof missed !== 'number' ? 'skip' : 'allow';
}

import { LIMITS, type ScheduleQuery, type ScheduleRecord, type StorageAdapter } from '@orchd/storage';
import { nextTurn } from '../real-timers.js';
import { jobOptionsOf } from './job-schedule.js';
import type { StoredSchedule } from './stored-schedule.js';

/** A message on this channel is the time of a run that a change has brought close, in epoch ms. */
export const SCHEDULE_CHANNEL = 'schedules';

/** Yields the matching schedules by name, a page at a time, and lets the event loop run in between. */
export async function* schedulePages(storage: StorageAdapter, query: ScheduleQuery): AsyncGenerator<ScheduleRecord[]> {
  for (let { after } = query; ;) {
    const page = await storage.schedules({ ...query, after, limit: LIMITS.list });
    yield page;
    if (page.length < LIMITS.list) return;
    after = page.at(-1)!.name;
    await nextTurn();
  }
}

/** Replaces the stored text `expected`, or deletes it if `schedule` is null. Resolves with false if another write came first. */
export function storeSchedule(
  storage: StorageAdapter,
  name: string,
  expected: string | null,
  schedule: StoredSchedule | null,
): Promise<boolean> {
  if (schedule === null) return storage.changeSchedule({ name, expected, next: null });
  const { request, nextAt } = schedule;
  const isExtended = request.maxRuns !== undefined || request.overlap !== undefined || Object.keys(jobOptionsOf(request)).length > 0;
  return storage.changeSchedule({ name, expected, next: { text: JSON.stringify(schedule), dueAt: nextAt }, isExtended });
}

import type { JobRequest } from './job-request.js';

/** A symbol is copied when middleware spreads the request, and is not part of its fingerprint. */
const SCHEDULE_RUN = Symbol('scheduleRun');

interface ScheduleRun {
  /** The key of the group that the job gets if the schedule, the handler and the middleware give it none. */
  readonly groupKey: string | undefined;
}

/**
 * Marks the request for a regular or an extra run. The group that prevents overlaps stays out of the request itself, because a process with another
 * `overlap` can send the same run without it, and the storage must recognize that as a repeat.
 */
export function asScheduleRun(request: JobRequest, name: string, skipsOverlap: boolean): JobRequest {
  const run: ScheduleRun = { groupKey: skipsOverlap ? scheduleGroupKey(name) : undefined };
  return Object.assign({ [SCHEDULE_RUN]: run }, request);
}

export function scheduleRunOf(request: JobRequest): ScheduleRun | undefined {
  return (request as { readonly [SCHEDULE_RUN]?: ScheduleRun })[SCHEDULE_RUN];
}

export function scheduleGroupKey(name: string): string {
  return `schedule:${name}`;
}

// An operator who pauses, deletes or corrects a schedule expects its requests to stop. The command itself cannot ensure that, because a
// request that is in flight can still fail afterwards.
import { SCHEDULE_PAUSED } from '@orchd/api/display';
import { DiscardJob, hasCode, SnoozeJob, type Job, type JobContext, type QueueService, type Schedule } from '@orchd/queue';
import { parseRunId, scheduleNameOf } from '@orchd/storage/internal';
import { HTTP } from './http-payload.js';

export type ScheduleReader = Pick<QueueService, 'schedules' | 'groups'>;

const FIRST_POLL_MS = 30_000;
/** `untilEmpty` waits for a job that continues within a minute, so shorter polls would block it for the whole pause. */
const LATER_POLL_MS = 90_000;
/** On `remote`, a token without the scope `operate` reads schedules with these masks, so only the start of a URL can be compared. */
const MASKED = /\[(secret|redacted)\]/;

/**
 * Throws `DiscardJob` or `SnoozeJob` if the job is a regular run that must not repeat its request. The first request is always sent, so
 * that an operator's retry takes effect.
 */
export async function assertStillScheduled(job: Job, ctx: Pick<JobContext, 'log'>, queue: ScheduleReader): Promise<void> {
  if (job.starts === 1 || !job.id.startsWith('schedule:') || parseRunId(job.id) === null) return;
  let schedule: Schedule | null;
  try {
    schedule = await queue.schedules.get(scheduleNameOf(job.id)!);
  } catch (error) {
    // On `remote`, a token without the scope `read` can run the job but cannot see its schedule.
    if (hasCode(error, 'forbidden')) return;
    throw error;
  }
  if (schedule === null) throw new DiscardJob('its schedule was deleted, so the request is not repeated');
  if (hasOtherUrl(schedule, job)) throw new DiscardJob('its schedule has another URL, so the request is not repeated');
  if (!schedule.paused || (await blocksOtherJobs(job, queue))) return;
  if (job.log.at(-1) === SCHEDULE_PAUSED) throw new SnoozeJob(LATER_POLL_MS);
  ctx.log(SCHEDULE_PAUSED);
  throw new SnoozeJob(FIRST_POLL_MS);
}

function hasOtherUrl(schedule: Schedule, job: Job): boolean {
  if (schedule.type !== HTTP) return true;
  const url = urlOf(schedule.payload);
  if (typeof url !== 'string') return false;
  const maskAt = url.search(MASKED);
  return maskAt < 0 ? url !== urlOf(job.payload) : !String(urlOf(job.payload)).startsWith(url.slice(0, maskAt));
}

function urlOf(payload: unknown): unknown {
  return (payload as { url?: unknown } | null)?.url;
}

/** A snoozing job keeps the only slot of its group, so an extra run or another schedule would wait for the whole pause. */
async function blocksOtherJobs(job: Job, queue: ScheduleReader): Promise<boolean> {
  if (job.group?.limit !== 1) return false;
  const { groups } = await queue.groups(job.queue, { key: job.group.key });
  return groups.some(({ waiting }) => waiting > 0);
}

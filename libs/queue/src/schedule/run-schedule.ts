import { hasCode, type ScheduleRecord, type StorageAdapter } from '@orchd/storage/core';
import type { HandlerOptions } from '../handler/handler.js';
import { asScheduleRun } from '../job/schedule-run.js';
import { isUnfinished, unfinishedManualRun, withRunId } from '../recurrence/job-schedule.js';
import type { ScheduledQueue } from './declared-scheduler.js';
import type { SkipLog } from './skip-log.js';
import { decodeSchedule, dueRuns, encodeSchedule, jobIdAt, jobOf, lastSkippedRun, nextRunAt } from './stored-schedule.js';
import { ON_TIME_MS, runsLeft, storeSchedule, withRuns, type ScheduleRequest, type StoredSchedule } from './stored-schedule.js';

/** What running stored schedules needs from its process. */
export interface SchedulerHost {
  readonly storage: StorageAdapter;
  readonly queue: Pick<ScheduledQueue, 'enqueue'>;
  /** Returns the options of the type's handler for a job in that queue, if this process has the handler. */
  readonly handlerOf: (type: string, queue?: string) => HandlerOptions | undefined;
  readonly skips: SkipLog;
}

/** The runs that get a job now. */
interface Plan {
  /** The schedule, with the earlier runs whose jobs it had not recorded. */
  readonly schedule: StoredSchedule;
  readonly runs: readonly number[];
  readonly plannedAt: number;
  /** Whether an unfinished job prevents the runs that are due. */
  readonly isBlocked: boolean;
}

/**
 * Enqueues the due jobs of a schedule and then advances it. A crash between the two steps repeats the requests, whose IDs contain the time
 * of the run, so no run is lost or doubled. Resolves with the time of the next run, which is in the past if the record has to be read again.
 */
export async function runSchedule(
  host: SchedulerHost & { isOutdated(): boolean },
  record: ScheduleRecord,
  now: number,
  watchedSince: number,
): Promise<number | null> {
  const { storage } = host;
  const { name } = record;
  const stored = decodeSchedule(record);
  const { request } = stored;
  const reserved = reservedPlan(stored, now);
  const { schedule, runs, plannedAt, isBlocked } = reserved ?? (await plan(storage, name, stored, now, watchedSince));
  let { text } = record;
  // A process that looks a moment later may choose a later run. Both runs would get a job, but only one would count toward `maxRuns`.
  const reserves = request.maxRuns !== undefined && runs.length > 0 && !reserved;
  if (reserves) {
    const reserving = { ...schedule, reserved: { runs, at: now } };
    if (!(await storeSchedule(storage, name, text, reserving))) return record.dueAt;
    text = encodeSchedule(reserving);
  }
  const earlierJobs: number[] = [];
  try {
    for (const at of runs) {
      if (host.isOutdated()) return record.dueAt;
      if (!(await enqueueRun(host, name, request, at))) earlierJobs.push(at);
    }
  } catch (error) {
    // The next attempt must choose again, so that `missed` applies.
    if (reserves) await storeSchedule(storage, name, text, stored).catch(() => undefined);
    throw error;
  }
  const advanced = withRuns(schedule, runs, earlierJobs);
  // A pause may have moved the next run since the reservation.
  const nextAt = runsLeft(advanced) > 0 ? nextRunAt(request, Math.max(plannedAt, (stored.nextAt ?? 0) - 1)) : null;
  const skipped = lastSkippedRun(stored, runs, plannedAt);
  const skippedAt = skipped === undefined || skipped === advanced.lastAt ? stored.skippedAt : skipped;
  // This has no effect if another process was faster or the schedule was edited. The next tick then reads it again.
  const isStored = await storeSchedule(storage, name, text, { ...advanced, nextAt, skippedAt, reserved: undefined });
  if (isStored && skippedAt != null && skippedAt !== stored.skippedAt) host.skips.report(name, skippedAt, isBlocked);
  return nextAt;
}

/** Resolves with false if the run already got a job from a previous version of the schedule. */
async function enqueueRun(host: SchedulerHost, name: string, request: ScheduleRequest, at: number): Promise<boolean> {
  const run = asScheduleRun(jobOf(request), name, request.overlap === 'skip');
  try {
    await host.queue.enqueue(withRunId(run, jobIdAt(name, at), host.handlerOf(request.type, request.queue)), { validate: false });
    return true;
  } catch (error) {
    if (hasCode(error, 'conflict')) return false;
    throw error;
  }
}

/** A reservation expires, so that `missed` also applies to the runs of a process that has died. Version 2.0.0 keeps it after its runs. */
function reservedPlan(schedule: StoredSchedule, now: number): Plan | undefined {
  const { reserved, lastAt } = schedule;
  if (reserved === undefined || now - reserved.at > ON_TIME_MS || reserved.runs[0]! <= (lastAt ?? -Infinity)) return undefined;
  return { schedule, runs: reserved.runs, plannedAt: reserved.at, isBlocked: false };
}

async function plan(storage: StorageAdapter, name: string, stored: StoredSchedule, now: number, watchedSince: number): Promise<Plan> {
  const skipsOverlap = stored.request.overlap === 'skip';
  const due = dueRuns(stored, now, watchedSince).slice(skipsOverlap ? -1 : 0);
  if (!skipsOverlap && stored.request.maxRuns === undefined) return { schedule: stored, runs: due, plannedAt: now, isBlocked: false };
  const found = await unrecordedRuns(storage, name, stored, due);
  const schedule = withRuns(stored, found, found);
  const isBlocked = skipsOverlap && (await isPreviousUnfinished(storage, name, schedule));
  return { schedule, runs: due.slice(0, isBlocked ? 0 : runsLeft(schedule)), plannedAt: now, isBlocked };
}

/**
 * Finds runs that have a job although the schedule does not say so. A process may have crashed or lost to an edit before it advanced the
 * schedule, or it may have enqueued a run that another process recorded as skipped.
 */
async function unrecordedRuns(storage: StorageAdapter, name: string, schedule: StoredSchedule, runs: readonly number[]): Promise<number[]> {
  const { skippedAt, nextAt, reserved, lastAt } = schedule;
  const found: number[] = [];
  for (const at of new Set([skippedAt, nextAt, ...(reserved?.runs ?? [])])) {
    if (at != null && at > (lastAt ?? -Infinity) && !runs.includes(at) && (await storage.get(jobIdAt(name, at)))) found.push(at);
  }
  return found.sort((a, b) => a - b);
}

async function isPreviousUnfinished(storage: StorageAdapter, name: string, { lastAt }: StoredSchedule): Promise<boolean> {
  if (lastAt !== null && isUnfinished(await storage.get(jobIdAt(name, lastAt)))) return true;
  return (await unfinishedManualRun((query) => storage.list(query), jobIdAt(name, 0))) !== null;
}

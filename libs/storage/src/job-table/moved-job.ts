import type { JobExport, JobRecord, MovedGroupHold, MovedJob } from '../contract/index.js';
import type { GroupTime } from './group-time.js';
import { JobEntry, keysOf, type JobDetail, type JobOptions } from './job-entry.js';
import type { Now } from './job-event.js';
import type { JobStore } from './job-store.js';
import { inOrder } from './state-index.js';
import { restartDelay } from './transitions.js';
import { followsParents } from '../shared-rules/export-order.js';

/** Returns all jobs for another storage, in the order that {@link JobExport} requires. */
export function exportJobs(jobs: JobStore, now: Now): JobExport {
  const { ready, delayed, parked, finished } = inOrder(jobs.all());
  const timed = delayed.filter(({ waitsFor }) => waitsFor !== 'children');
  const parents = delayed.filter(({ waitsFor }) => waitsFor === 'children');
  const isLast = ({ keys }: JobEntry): boolean => followsParents({ ...keys, waitsFor: 'group' });
  const waiting = [...parked.filter((entry) => !isLast(entry)), ...childrenFirst(parents, jobs), ...parked.filter(isLast)];
  const entries = [...ready, ...timed, ...finished, ...waiting];
  // Jobs are converted one at a time, because a million at once would use too much memory.
  function* convert(): Generator<MovedJob> {
    for (const entry of entries) yield toMovedJob(entry, jobs, now);
  }
  const pausedQueues = [...jobs.pauses.current(now)].flatMap(([queue, untilAt]) => (untilAt === undefined ? [queue] : []));
  const extendedSchedules = new Set(jobs.schedules.all().flatMap(({ id, isExtended }) => (isExtended ? [id] : [])));
  const groupHolds = jobs.states.groups.times().flatMap((time) => (time.expiresMono > now.mono ? [toMovedHold(time)] : []));
  const groupOverrides = jobs.states.groups.overrides().map(({ queue, key, stored }) => ({ queue, key, override: stored }));
  return {
    total: entries.length,
    jobs: convert(),
    epochFloor: jobs.epochFloor,
    pausedQueues,
    extendedSchedules,
    groupHolds,
    groupOverrides,
  };
}

function toMovedHold(time: GroupTime): MovedGroupHold {
  const hold = time.toHold();
  return { queue: time.queue, key: time.key, ...hold, expiresAt: hold.until + time.stored.keepMs };
}

/** Creates the entry of a moved job. The caller gives it a position, links it to its parent and stores its saved values. */
export function fromMovedJob(job: MovedJob, options: JobOptions, now: Now): JobEntry {
  const { state, epoch, starts, attempts, requeues, releases, delayMs, finishedForMs } = job;
  const entry = new JobEntry(job.id, options, job.payload, job.createdAt, job.runAt, keysOf(job));
  Object.assign(entry, { state, epoch });
  if (state === 'delayed' && job.waitsFor !== 'group') {
    entry.setTimer(0, delayMs ?? Math.max(0, job.runAt - now.wall), delayMs === null, job.waitsFor === 'children', job.awaitedSignal);
    restartDelay(entry, now);
  }
  if (job.startedAt === null && job.finishedAt === null) return entry;
  const { cancelRequested, startedAt, finishedAt, progress, log, result, error, earlierErrors = null } = job;
  const counters = { starts, attempts, requeues, releases };
  const times = { startedAt, finishedAt, finishedMono: finishedForMs === null ? 0 : now.mono - finishedForMs };
  const reports = { cancelRequested, progress, log, result, error, earlierErrors };
  Object.assign(entry.ensureDetail(), { ...counters, ...times, ...reports, mark: null, holder: null, owner: null } satisfies JobDetail);
  return entry;
}

function toMovedJob(entry: JobEntry, jobs: JobStore, now: Now): MovedJob {
  const { keys, timer, detail } = entry;
  const family = jobs.families.find(entry);
  const values = family?.values() ?? [];
  const { parentCreatedAt, saved, signals, ...required } = {
    fingerprint: keys?.fingerprint ?? null,
    delayMs: timer === null || timer.isInstant ? null : timer.delayMs,
    finishedForMs: detail?.finishedAt == null ? null : now.mono - detail.finishedMono,
    // A job that has reused the id of a deleted parent can have been created in the same millisecond, and must not adopt its children.
    parentCreatedAt: keys?.parentLink?.isDeleted ? 0 : keys?.parentLink?.createdAt,
    saved: values.length === 0 ? undefined : values.map((value) => value.read()),
    signals: family?.signals?.entries.map(({ signal }) => ({ ...signal })),
  } satisfies Record<Exclude<keyof MovedJob, keyof JobRecord>, unknown>;
  return {
    ...entry.toRecord(),
    ...required,
    ...(parentCreatedAt !== undefined && { parentCreatedAt }),
    ...(saved && { saved }),
    ...(signals && { signals }),
  };
}

/** Sorts the jobs so that each follows those of its children that are in the list. */
function childrenFirst(entries: readonly JobEntry[], jobs: JobStore): JobEntry[] {
  const childrenLeft = new Map(entries.map((entry) => [entry, 0]));
  const count = (child: JobEntry, change: number): JobEntry | undefined => {
    const parent = jobs.parentOf(child);
    if (parent === undefined || !childrenLeft.has(parent)) return undefined;
    childrenLeft.set(parent, childrenLeft.get(parent)! + change);
    return parent;
  };
  for (const entry of entries) count(entry, 1);
  const sorted = entries.filter((entry) => childrenLeft.get(entry) === 0);
  // The loop also visits the parents that it appends.
  for (const entry of sorted) {
    const parent = count(entry, -1);
    if (parent !== undefined && childrenLeft.get(parent) === 0) sorted.push(parent);
  }
  return sorted;
}

import type { FleetProcess, QueueService, Schedule } from '@orchd/queue';
import { scheduleNameOf } from '@orchd/storage/internal';
import { orElse } from '../http/or-else.js';
import { groupsOf } from './error-causes.js';
import type { OverdueRunsDto } from './stats.dto.js';

/** A run is overdue once it has been silent for this many times the 95th percentile of its type. */
const FACTOR = 10;
/** A run may be silent for this many times the silence that successful runs of its type regularly reach. */
const QUIET_FACTOR = 2;
/** A type has a usual run time after this many runs. */
const MIN_RUNS = 3;
/** Without a usual run time, a run is overdue only if its schedule has skipped a run and it has been silent for this long. */
const UNKNOWN_MS = 30 * 60_000;
/** Reading a schedule can wait for the disk, which a scrape must not. */
const PATIENCE_MS = 2000;
/** Each schedule costs several reads, and there can be one for every tenant. */
const MAX_SCHEDULES = 10;

/** Finds the runs that have been silent for far longer than their type usually takes. It reads nothing unless a process reports a silent run. */
export async function overdueRuns(service: QueueService, processes: readonly FleetProcess[]): Promise<OverdueRunsDto[]> {
  const quiet = processes.flatMap(({ state, quietRuns = [] }) => (state === 'missing' ? [] : quietRuns));
  if (quiet.length === 0) return [];
  // An hour would not do, because a type whose runs all hang soon has no finished runs in it.
  const types = await service.fleet.usualRuns();
  const usualMs = new Map([...types].filter(([, { runs }]) => runs >= MIN_RUNS).map(([type, { p95Ms }]) => [type, p95Ms]));
  const late = quiet.filter(({ type, quietMs }) => quietMs > FACTOR * (usualMs.get(type) ?? 0)).sort((a, b) => b.quietMs - a.quietMs);
  const scheduled = late.filter(({ id }) => scheduleNameOf(id) !== null).slice(0, MAX_SCHEDULES);
  const blocked = new Map(await Promise.all(scheduled.map(async ({ id }) => [id, await blockedBy(service, id)] as const)));
  const overdue = late.filter(({ id, type, quietMs }) => {
    if (hasSkipped(blocked.get(id))) return usualMs.has(type) || quietMs > UNKNOWN_MS;
    return usualMs.has(type) && quietMs > QUIET_FACTOR * types.get(type)!.quietMs;
  });
  return groupsOf(overdue, ({ queue, type }) => `${queue} ${type}`).map((runs) => {
    const { id, queue, type, quietMs } = runs.find((run) => blocked.get(run.id)) ?? runs[0]!;
    return { queue, type, runs: runs.length, id, quiet_ms: quietMs, usual_ms: usualMs.get(type), schedule: blocked.get(id)?.name };
  });
}

async function blockedBy({ schedules }: QueueService, jobId: string): Promise<Schedule | undefined> {
  const schedule = await orElse(schedules.get(scheduleNameOf(jobId)!), null, PATIENCE_MS);
  return schedule?.overlap === 'skip' && schedule.nextAt !== null ? schedule : undefined;
}

function hasSkipped(schedule: Schedule | undefined): boolean {
  return schedule?.recentRuns?.[0]?.state === 'skipped';
}

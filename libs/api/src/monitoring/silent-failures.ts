import type { QueueService } from '@orchd/queue';
import { overdueRuns } from './overdue-runs.js';
import type { EndingsDto, ErrorsDto, UndoneJobsDto } from './stats.dto.js';

type SilentFailures = Pick<ErrorsDto, 'overdue_runs' | 'dropped' | 'undone' | 'recorded_deaths'> & { readonly endings: EndingsDto };

/** Reads what only the workers' heartbeats and figures show, because no stored job does. */
export async function silentFailures(queue: QueueService): Promise<SilentFailures> {
  const { fleet } = queue;
  const [overdue, dropped, undone, endings] = await Promise.all([
    fleet.processes().then((processes) => overdueRuns(queue, processes)),
    fleet.droppedJobs(),
    undoneJobs(queue),
    fleet.endings(),
  ]);
  return {
    ...(overdue.length > 0 && { overdue_runs: overdue }),
    ...(dropped.length > 0 && { dropped: dropped.map(({ lastAt, ...loss }) => ({ ...loss, last_at: lastAt })) }),
    ...(undone.length > 0 && { undone }),
    ...(endings.died > 0 && { recorded_deaths: endings.died }),
    endings,
  };
}

export async function undoneJobs({ fleet }: QueueService): Promise<UndoneJobsDto[]> {
  return (await fleet.recentEndings())
    .filter(({ undone }) => undone > 0)
    .map(({ queue, type, undone, undoneError, undoneAt }) => ({ queue, type, jobs: undone, error: undoneError, last_at: undoneAt }))
    .sort((a, b) => b.jobs - a.jobs);
}

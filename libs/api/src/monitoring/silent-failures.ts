import type { QueueService } from '@orchd/queue';
import { overdueRuns } from './overdue-runs.js';
import type { ErrorsDto } from './stats.dto.js';

type SilentFailures = Pick<ErrorsDto, 'overdue_runs' | 'dropped' | 'recorded_deaths'>;

/** Reads what only the workers' heartbeats and figures show, because no stored job does. */
export async function silentFailures(queue: QueueService): Promise<SilentFailures> {
  const { fleet } = queue;
  const [overdue, dropped, day] = await Promise.all([
    fleet.processes().then((processes) => overdueRuns(queue, processes)),
    fleet.droppedJobs(),
    fleet.activity(undefined, { range: 'day' }),
  ]);
  const deaths = day.died.reduce((sum, died) => sum + died, 0);
  return {
    ...(overdue.length > 0 && { overdue_runs: overdue }),
    ...(dropped.length > 0 && { dropped: dropped.map(({ lastAt, ...loss }) => ({ ...loss, last_at: lastAt })) }),
    ...(deaths > 0 && { recorded_deaths: deaths }),
  };
}

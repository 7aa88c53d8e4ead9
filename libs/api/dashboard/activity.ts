import type { ActivityDto } from '@orchd/api';

const EXPIRY_MS = 120_000;

interface Report {
  readonly activity: ActivityDto;
  readonly at: number;
  readonly queue: string | undefined;
}
const reports = new Map<string, Report>();

/**
 * Each process reports only its own workers, and behind a load balancer any of them may answer. This adds up the processes that have
 * answered recently.
 */
export function mergeActivity(latest: ActivityDto, now = Date.now(), queue?: string): ActivityDto {
  reports.set(latest.process, { activity: latest, at: now, queue });
  for (const [process, one] of reports) if (now - one.at > EXPIRY_MS || one.queue !== queue) reports.delete(process);
  const all = [...reports.values()].map(({ activity }) => activity);
  return {
    ...latest,
    done: add(all, latest, 'done', (a, b) => a + b),
    died: add(all, latest, 'died', (a, b) => a + b),
    longest_wait_ms: add(all, latest, 'longest_wait_ms', (a, b) => Math.max(a, b)),
  };
}

type Series = 'done' | 'died' | 'longest_wait_ms';

function add(all: readonly ActivityDto[], latest: ActivityDto, series: Series, combine: (a: number, b: number) => number): number[] {
  return latest[series].map((_, index) => {
    const minute = latest.from + index * 60_000;
    return all.map((one) => one[series][Math.round((minute - one.from) / 60_000)] ?? 0).reduce(combine, 0);
  });
}

import { Injectable } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import type { RecentEndings, RecentRuns } from '@orchd/queue/internal';
import { CostlyAnswer } from './costly-answer.js';
import { groupByCause, groupsOf, type Cause } from './error-causes.js';
import { failingGroups } from './failing-groups.js';
import { RecentDeaths, type Death } from './recent-deaths.js';
import type { Snapshot } from './snapshot.js';
import type { ErrorGroupDto, ErrorsDto } from './stats.dto.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Up to this share of a type's jobs can die without suggesting an outage. */
const RARE_SHARE = 0.02;
/** Figures lag behind dead jobs, and OrchdJobsDie fires on a single scrape, so a discard has this long to be counted. */
const COUNTING_MS = 15_000;

type DeadErrors = Omit<ErrorsDto, 'endings'>;

/** Summarizes the errors of the jobs that died most recently. */
@Injectable()
export class DeadJobs {
  readonly #errors = new CostlyAnswer(this.#scan.bind(this));
  readonly #deaths: RecentDeaths;
  #scannedCount: number | undefined;

  constructor(private readonly queue: QueueService) {
    this.#deaths = new RecentDeaths(queue);
  }

  async errors(snapshot: Snapshot): Promise<DeadErrors> {
    const [dead, isCached] = [(await snapshot.counts())?.dead, Boolean((await snapshot.cached)?.ageMs)];
    return dead === 0 ? { errors: [], last_hour: 0, looked_at: 0, has_more: false } : this.#errors.get(dead, dead, isCached);
  }

  async #scan(counted: number | undefined, isCached: boolean): Promise<DeadErrors> {
    // A cached count does not include the latest deaths, so it is compared with the list only once.
    const count = isCached && counted === this.#scannedCount ? undefined : counted;
    this.#scannedCount = counted;
    await this.#deaths.refresh(count);
    const { jobs: dead, hasMore } = this.#deaths;
    const { fleet } = this.queue;
    const [runs, endings] = await Promise.all([fleet.recentRuns().catch(() => []), fleet.recentEndings().catch(() => [])]);
    const errors = groupDeadJobs(dead, Date.now(), runs, endings);
    return {
      errors,
      last_hour: errors.reduce((sum, group) => sum + group.last_hour, 0),
      last_day: errors.reduce((sum, group) => sum + group.last_day, 0),
      looked_at: dead.length,
      has_more: hasMore,
    };
  }
}

/** Groups are sorted by their size in the last hour, then in the last day, and then in total. */
export function groupDeadJobs(
  jobs: readonly Death[],
  now: number,
  recent: readonly RecentRuns[] = [],
  endings: readonly RecentEndings[] = [],
): ErrorGroupDto[] {
  const groups = groupsOf(jobs, ({ queue, type }) => `${queue} ${type}`).flatMap((ofType) => {
    const isOfType = ({ queue, type }: RecentRuns | RecentEndings): boolean => queue === ofType[0]!.queue && type === ofType[0]!.type;
    const verdict = judge(inLastHour(ofType, now), now, recent.find(isOfType), endings.find(isOfType));
    return groupByCause(ofType).map((cause) => ({ ...group(cause, now), verdict }));
  });
  return groups.sort((a, b) => b.last_hour - a.last_hour || b.last_day - a.last_day || b.jobs - a.jobs);
}

function inLastHour(jobs: readonly Death[], now: number): Death[] {
  return jobs.filter(({ finishedAt }) => (finishedAt ?? 0) > now - HOUR_MS);
}

function judge(died: readonly Death[], now: number, runs?: RecentRuns, endings?: RecentEndings): ErrorGroupDto['verdict'] {
  if (died.length === 0 || !runs || runs.failingSince !== undefined) return undefined;
  if (died.length > (died.length + runs.doneInHour) * RARE_SHARE) return undefined;
  // A small share of all jobs can be every job of one tenant.
  return areDeliberate(died, now, endings) && !failingGroups(died) ? 'expected' : 'rare';
}

/** Failed steps and invalid payloads also have the code `discarded`, so the workers' figures must confirm each death. */
function areDeliberate(died: readonly Death[], now: number, endings?: RecentEndings): boolean {
  const { discarded = 0, faultIds = [] } = endings ?? {};
  if (died.filter(({ finishedAt }) => now - (finishedAt ?? 0) > COUNTING_MS).length > discarded) return false;
  return died.every(({ id, isDiscarded }) => isDiscarded && !faultIds.some((suffix) => id.endsWith(suffix)));
}

function group({ error, jobs }: Cause<Death>, now: number): ErrorGroupDto {
  const { queue, type } = jobs[0]!;
  const times = jobs.map(({ finishedAt }) => finishedAt ?? 0).sort((a, b) => a - b);
  const within = (ms: number): number[] => times.filter((at) => at > now - ms);
  const [lastHour, last] = [within(HOUR_MS), times.at(-1)!];
  const counts = { jobs: jobs.length, last_hour: lastHour.length, last_day: within(DAY_MS).length };
  const groups = failingGroups(inLastHour(jobs, now));
  return { error, queue, type, groups, ...counts, earliest_at: times[0]!, first_at: lastHour[0] ?? last, last_at: last };
}

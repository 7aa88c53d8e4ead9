import { Injectable } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import { StorageAdapter } from '@orchd/storage/core';
import { CostlyAnswer } from './costly-answer.js';
import { groupByCause, type Cause } from './error-causes.js';
import { RecentDeaths, type Death } from './recent-deaths.js';
import { cachedCounts } from './stale-counts.js';
import type { ErrorGroupDto, ErrorsDto } from './stats.dto.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Summarizes the errors of the jobs that died most recently. */
@Injectable()
export class DeadJobs {
  readonly #errors = new CostlyAnswer(() => this.#scan());
  readonly #deaths: RecentDeaths;
  #count: number | undefined;
  #isCountCached = false;
  #scannedCount: number | undefined;

  constructor(
    private readonly queue: QueueService,
    private readonly storage: StorageAdapter,
  ) {
    this.#deaths = new RecentDeaths(queue);
  }

  /** @param maxAgeMs how old the count may be that reveals new dead jobs */
  async errors(maxAgeMs: number): Promise<ErrorsDto> {
    const recent = await cachedCounts(this.storage, maxAgeMs);
    const dead = (recent ?? (await this.queue.stats())).counts?.dead;
    this.#isCountCached = recent !== null && recent.ageMs > 0;
    this.#count = dead;
    return dead === 0 ? { errors: [], last_hour: 0, looked_at: 0, has_more: false } : this.#errors.get(dead);
  }

  async #scan(): Promise<ErrorsDto> {
    // A cached count does not include the latest deaths, so it is compared with the list only once.
    const count = this.#isCountCached && this.#count === this.#scannedCount ? undefined : this.#count;
    this.#scannedCount = this.#count;
    await this.#deaths.refresh(count);
    const { jobs: dead, hasMore } = this.#deaths;
    const errors = groupDeadJobs(dead, Date.now());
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
export function groupDeadJobs(jobs: readonly Death[], now: number): Required<ErrorGroupDto>[] {
  const groups = groupByCause(jobs).map((cause) => group(cause, now));
  return groups.sort((a, b) => b.last_hour - a.last_hour || b.last_day - a.last_day || b.jobs - a.jobs);
}

function group({ error, jobs }: Cause<Death>, now: number): Required<ErrorGroupDto> {
  const { queue, type } = jobs[0]!;
  const times = jobs.map(({ finishedAt }) => finishedAt ?? 0).sort((a, b) => a - b);
  const within = (ms: number): number[] => times.filter((at) => at > now - ms);
  const [lastHour, last] = [within(HOUR_MS), times.at(-1)!];
  const counts = { jobs: jobs.length, last_hour: lastHour.length, last_day: within(DAY_MS).length };
  return { error, queue, type, ...counts, earliest_at: times[0]!, first_at: lastHour[0] ?? last, last_at: last };
}

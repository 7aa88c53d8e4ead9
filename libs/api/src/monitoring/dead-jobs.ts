import { Injectable } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import { StorageAdapter } from '@orchd/storage/core';
import { CostlyAnswer } from './costly-answer.js';
import { RecentDeaths, type Death } from './recent-deaths.js';
import type { ErrorGroupDto, ErrorsDto } from './stats.dto.js';

const HOUR_MS = 3_600_000;
/** An error with this many variants, or with several that occurred once, contains something job-specific such as an id. */
const MANY_WORDINGS = 5;
/** Matches email addresses, numbers and anything that looks like an id. */
const VARIES = /[\w.+-]{1,64}@[\w.-]+|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?=[a-z]*[0-9])[0-9a-z_-]{16,}|[0-9]+([.,:][0-9]+)*/gi;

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

  async errors(): Promise<ErrorsDto> {
    const recent = await this.storage.recentCounts();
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
      looked_at: dead.length,
      has_more: hasMore,
    };
  }
}

interface Cause {
  readonly error: string;
  readonly jobs: readonly Death[];
}

/** Groups dead jobs by cause, because 5,000 failures may have only one. Groups are sorted by size in the last hour, then in total. */
export function groupDeadJobs(jobs: readonly Death[], now: number): ErrorGroupDto[] {
  const groups = groupsOf(jobs, ({ queue, type }) => `${queue} ${type}`)
    .flatMap((ofType) => mergeWords(mergeNumbers(ofType)))
    .map((cause) => group(cause, now));
  return groups.sort((a, b) => b.last_hour - a.last_hour || b.jobs - a.jobs);
}

function mergeNumbers(jobs: readonly Death[]): Cause[] {
  const wordings = groupsOf(jobs, firstLine).map((same) => ({ error: firstLine(same[0]!), jobs: same }));
  const patternOf = ({ error }: Cause): string => error.replaceAll(VARIES, '…');
  return groupsOf(wordings, patternOf).flatMap((similar) => {
    const alike = similar.filter((cause) => cause.jobs.length === 1 || similar.length >= MANY_WORDINGS);
    if (alike.length < 2) return similar;
    const merged = { error: patternOf(alike[0]!), jobs: alike.flatMap((cause) => cause.jobs) };
    return similar.length === alike.length ? [merged] : [...similar.filter((cause) => cause.jobs.length > 1), merged];
  });
}

/** Merges one-off errors that share most of their words. The remaining words are probably names or paths. */
function mergeWords(causes: readonly Cause[]): Cause[] {
  const single = causes.filter(({ jobs }) => jobs.length === 1).map((cause) => ({ ...cause, words: cause.error.split(' ') }));
  const merged = groupsOf(single, ({ words }) => `${words.length} ${words[0]}`).flatMap((alike): Cause[] => {
    if (alike.length < MANY_WORDINGS) return alike;
    const words = alike[0]!.words.map((word, i) => (alike.every((other) => other.words[i] === word) ? word : '…'));
    if (words.filter((word) => word === '…').length * 2 > words.length) return alike;
    return [{ error: words.join(' '), jobs: alike.flatMap(({ jobs }) => jobs) }];
  });
  return [...causes.filter(({ jobs }) => jobs.length > 1), ...merged];
}

function groupsOf<T>(items: readonly T[], keyOf: (item: T) => string): T[][] {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const same = groups.get(key);
    if (same) same.push(item);
    else groups.set(key, [item]);
  }
  return [...groups.values()];
}

function firstLine({ error }: Death): string {
  return error?.message.split('\n', 1)[0] ?? '';
}

function group({ error, jobs }: Cause, now: number): ErrorGroupDto {
  const { queue, type } = jobs[0]!;
  let [lastHour, first, last] = [0, Infinity, 0];
  for (const { finishedAt } of jobs) {
    const at = finishedAt ?? 0;
    last = Math.max(last, at);
    if (at <= now - HOUR_MS) continue;
    lastHour++;
    first = Math.min(first, at);
  }
  return { error, queue, type, jobs: jobs.length, last_hour: lastHour, first_at: Math.min(first, last), last_at: last };
}

import { LIMITS, type ClaimRequest } from '../contract/index.js';

/** Counts recent deliveries of rate-limited queues. The counts are lost on a restart, which can allow a burst. */
export class ClaimRates {
  /** The monotonic times of each queue's recent deliveries, ascending. Enough are kept for the largest possible rate limit. */
  readonly #deliveries = new Map<string, number[]>();

  /** Returns how many jobs a claim may take now. */
  most({ queue, limit, rate }: ClaimRequest, nowMs: number): number {
    if (rate === undefined) return limit;
    const times = this.#deliveries.get(queue) ?? [];
    const inWindow = times.length - countUntil(nowMs - rate.perMs, times);
    return Math.min(limit, Math.max(0, rate.jobs - inWindow));
  }

  /** Returns the ms until a claim that has reached its rate limit may take a job. */
  untilRoom({ queue, rate }: ClaimRequest, nowMs: number): number {
    return this.#deliveries.get(queue)!.at(-rate!.jobs)! + rate!.perMs - nowMs;
  }

  record({ queue, rate }: ClaimRequest, jobs: number, nowMs: number): void {
    if (rate === undefined) return;
    const times = this.#deliveries.get(queue) ?? [];
    for (let job = 0; job < jobs; job++) times.push(nowMs);
    times.splice(0, Math.max(times.length - LIMITS.rateJobs, countUntil(nowMs - LIMITS.ratePerMs, times)));
    this.#deliveries.set(queue, times);
  }
}

/** Counts the ascending `times` that are not later than `ms`. */
function countUntil(ms: number, times: readonly number[]): number {
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (times[middle]! <= ms) low = middle + 1;
    else high = middle;
  }
  return low;
}

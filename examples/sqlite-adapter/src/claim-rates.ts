import { LIMITS, type ClaimRate, type Clock } from 'orchd/storage';

/** Records for each queue when rate-limited claims received jobs. The history is lost on restart. */
export class ClaimRates {
  readonly #starts = new Map<string, number[]>();

  constructor(private readonly clock: Clock) {}

  /** Returns how many jobs a claim may receive now. */
  room(queue: string, rate: ClaimRate | undefined): number {
    if (rate === undefined) return Infinity;
    const since = this.clock.monoMs() - rate.perMs;
    return Math.max(0, rate.jobs - this.#startsOf(queue).filter((atMs) => atMs > since).length);
  }

  /** Returns the monotonic time at which the limit allows another job, or Infinity if the limit is not reached. */
  roomAtMs(queue: string, rate: ClaimRate | undefined): number {
    return rate === undefined || this.room(queue, rate) > 0 ? Infinity : this.#startsOf(queue).at(-rate.jobs)! + rate.perMs;
  }

  count(queue: string, rate: ClaimRate | undefined, jobs: number): void {
    if (rate === undefined || jobs === 0) return;
    const starts = [...this.#startsOf(queue), ...Array<number>(jobs).fill(this.clock.monoMs())];
    this.#starts.set(queue, starts.slice(-LIMITS.rateJobs));
  }

  #startsOf(queue: string): number[] {
    return this.#starts.get(queue) ?? [];
  }
}

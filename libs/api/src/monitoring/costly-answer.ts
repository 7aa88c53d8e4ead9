/** A result that is computed faster than this is not cached. */
const CHEAP_MS = 20;
/** A result is cached for this multiple of the time it took, which limits the load that open dashboards put on the storage. */
const REUSE = 100;
const OLDEST_MS = 30_000;

/** Caches a result that scans many jobs and that every open dashboard requests. Concurrent callers share one computation. */
export class CostlyAnswer<T, Input extends unknown[] = []> {
  #last: { readonly answer: Promise<T>; readonly key: unknown; untilMs: number } | null = null;

  constructor(
    private readonly make: (...input: Input) => Promise<T>,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** @param key A cheap value that changes with the data. A result that was computed with another key is stale. */
  get(key?: unknown, ...input: Input): Promise<T> {
    const startMs = this.nowMs();
    const last = this.#last;
    if (last !== null && (last.untilMs === Infinity || (startMs < last.untilMs && key === last.key))) return last.answer;
    const next = (this.#last = { answer: this.make(...input), key, untilMs: Infinity });
    const keep = (): void => {
      const tookMs = this.nowMs() - startMs;
      next.untilMs = tookMs < CHEAP_MS ? 0 : this.nowMs() + Math.min(REUSE * tookMs, OLDEST_MS);
    };
    next.answer.then(keep, () => (next.untilMs = 0));
    return next.answer;
  }
}

import { waitAtMost } from '../runtime/deadline.js';
import type { Clock } from '../contract/index.js';

/** The result of making one batch of due jobs ready. */
export interface Promotion {
  /** True if the batch was full, so more jobs may be due. */
  readonly isBehind?: boolean;
  /** The time until the next job or group of any queue is due, if there is one. */
  readonly dueInMs?: number | null;
}

/** Claims wait for this many batches, so that priorities apply to all due jobs (R10). Beyond that, waiting would stall the workers. */
export const AWAITED_BATCHES = 200;
const RETRY_MS = 1000;

/** Makes due jobs ready on behalf of all waiting claims of a process, so that only the queues that receive jobs have to poll. */
export class Promoter {
  #dueAtMs = Infinity;
  #hasWaiters = false;
  #cancelTimer: (() => void) | null = null;
  /** It is set during a run, and resolves when claims should no longer wait for that run. */
  #caughtUp: Promise<void> | null = null;

  constructor(
    private readonly clock: Clock,
    private readonly promoteBatch: () => Promise<Promotion>,
  ) {}

  /** The timer runs only while claims wait, because any other claim promotes jobs itself. */
  setHasWaiters(hasWaiters: boolean): void {
    if (hasWaiters === this.#hasWaiters) return;
    this.#hasWaiters = hasWaiters;
    this.#schedule();
  }

  /** Plans a run, unless an earlier one is already planned. */
  runIn(ms: number): void {
    const atMs = this.clock.monoMs() + ms;
    if (atMs >= this.#dueAtMs) return;
    this.#dueAtMs = atMs;
    this.#schedule();
  }

  /** Promotes jobs until a batch is not full. A long run continues in the background, and the caller waits for at most `waitMs`. */
  catchUp(waitMs: number): Promise<void> {
    return waitAtMost(waitMs, this.start(), this.clock);
  }

  /** Starts a run or joins the current one. Never rejects. */
  start(): Promise<void> {
    return (this.#caughtUp ??= new Promise((resolve) => void this.#run(resolve)));
  }

  async #run(releaseClaims: () => void): Promise<void> {
    let last: Promotion = { isBehind: true };
    for (let batch = 0; last.isBehind; batch++) {
      if (batch === AWAITED_BATCHES) releaseClaims();
      this.#dueAtMs = Infinity;
      last = await this.promoteBatch().catch(() => ({ dueInMs: RETRY_MS }));
    }
    this.runIn(last.dueInMs ?? Infinity);
    this.#caughtUp = null;
    this.#schedule();
    releaseClaims();
  }

  #schedule(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    if (!this.#hasWaiters || this.#caughtUp !== null || this.#dueAtMs === Infinity) return;
    const ms = this.#dueAtMs - this.clock.monoMs();
    if (ms > 0) this.#cancelTimer = this.clock.setTimer(ms, () => void this.start());
    else void this.start();
  }
}

import type { Clock } from '../runtime/clock.js';

const SWEEP_EVERY_MS = 60_000;

/** Removes expired shared records once a minute. It runs only while this process changes records, and until those records have expired. */
export class RecordSweeper {
  #cancelTimer: (() => void) | null = null;
  #neededUntilMs = -Infinity;
  #isStopped = false;

  /**
   * @param sweep Removes expired records, and resolves with true if it has left some for another call.
   * @param maxWaitMs Records that expire later than this are left to the sweeps of later changes, so that an idle process stays idle.
   */
  constructor(
    private readonly clock: Clock,
    private readonly sweep: () => Promise<boolean>,
    private readonly maxWaitMs = 5 * SWEEP_EVERY_MS,
  ) {}

  /** @param ttlMs The time to live of the changed record, if it must be removed even without a further change. */
  onChange(ttlMs = 0): void {
    this.#neededUntilMs = Math.max(this.#neededUntilMs, this.clock.monoMs() + Math.min(ttlMs, this.maxWaitMs));
    if (this.#cancelTimer === null && !this.#isStopped) this.#start();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  #start(): void {
    const startMs = this.clock.monoMs();
    this.#cancelTimer = this.clock.setTimer(SWEEP_EVERY_MS, () => {
      this.#cancelTimer = null;
      if (this.#neededUntilMs >= startMs) this.#start();
    });
    // Expired records are already invisible, so a sweep that fails is just repeated a minute later.
    this.#sweepAll().catch(() => (this.#neededUntilMs = Math.max(this.#neededUntilMs, startMs)));
  }

  async #sweepAll(): Promise<void> {
    for (let hasMore = true; hasMore && !this.#isStopped;) hasMore = await this.sweep();
  }
}

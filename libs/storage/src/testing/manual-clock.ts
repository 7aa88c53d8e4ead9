import { MAX_TIMER_MS, type Clock } from '../contract/index.js';

interface Timer {
  readonly due: number;
  readonly order: number;
  readonly callback: () => void;
}

/** An arbitrary time that is easy to recognize in a failure message. */
const START_WALL_MS = Date.UTC(2030, 0, 1);

/**
 * A {@link Clock} that moves only when a test moves it. `advance` moves both the wall clock and the monotonic clock, and fires the timers
 * that become due in order, including timers that their callbacks set. `jumpWall` moves only the wall clock, as an operator or NTP does.
 */
export class ManualClock implements Clock {
  #mono = 0;
  #wallOffset: number;
  #order = 0;
  readonly #timers = new Set<Timer>();

  constructor(wallMs: number = START_WALL_MS) {
    this.#wallOffset = wallMs;
  }

  /** The number of pending timers. If it is above 0 after the code under test has been closed, that code leaks a timer. */
  get pendingTimers(): number {
    return this.#timers.size;
  }

  wallMs(): number {
    return this.#wallOffset + this.#mono;
  }

  monoMs(): number {
    return this.#mono;
  }

  /**
   * Limits and rounds up the delay as the system clock does. Code that does not renew an overlong timer therefore fails its test, and a
   * tiny remaining delay still advances the time.
   */
  setTimer(ms: number, callback: () => void): () => void {
    const timer: Timer = { due: this.#mono + Math.min(Math.max(0, Math.ceil(ms)), MAX_TIMER_MS), order: ++this.#order, callback };
    this.#timers.add(timer);
    return () => {
      this.#timers.delete(timer);
    };
  }

  advance(ms: number): void {
    if (!Number.isSafeInteger(ms) || ms < 0) throw new RangeError(`advance: ${ms} is not a whole number of ms >= 0`);
    const end = this.#mono + ms;
    for (let timer = this.#next(end); timer !== undefined; timer = this.#next(end)) {
      this.#timers.delete(timer);
      this.#mono = Math.max(this.#mono, timer.due);
      timer.callback();
    }
    this.#mono = end;
  }

  jumpWall(ms: number): void {
    if (!Number.isSafeInteger(ms)) throw new RangeError(`jumpWall: ${ms} is not a whole number of ms`);
    this.#wallOffset += ms;
  }

  #next(end: number): Timer | undefined {
    let next: Timer | undefined;
    for (const timer of this.#timers) {
      if (timer.due > end) continue;
      if (next === undefined || timer.due < next.due || (timer.due === next.due && timer.order < next.order)) next = timer;
    }
    return next;
  }
}

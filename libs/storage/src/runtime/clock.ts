import { inCleanContext } from './clean-context.js';

/** An injectable source of time: a wall clock for timestamps, a monotonic clock for durations, and timers. */
export interface Clock {
  /** Returns whole epoch milliseconds. The value can jump in either direction. */
  wallMs(): number;
  /** Returns the milliseconds since an arbitrary point. The value never decreases, and can be fractional. */
  monoMs(): number;
  /** Calls `callback` once after at least `ms`, without keeping the process alive. Returns a function that cancels the timer. */
  setTimer(ms: number, callback: () => void): () => void;
}

/** The longest timer. Node would fire a longer one after 1 ms, so callers must check the time when a timer fires and set another. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** The time of this process, which follows a test's fake timers. Its timers do not inherit the async context of the code that sets them. */
export const systemClock: Clock = { wallMs: () => Date.now(), monoMs: () => performance.now(), setTimer: timerOf(globalThis) };

/** Implements `setTimer` with the given functions. They are looked up for each call, because fake timers can replace them at any time. */
export function timerOf(timers: Pick<typeof globalThis, 'setTimeout' | 'clearTimeout'>): Clock['setTimer'] {
  return (ms, callback) => {
    const timer = inCleanContext(() => timers.setTimeout(callback, Math.min(Math.max(0, Math.ceil(ms)), MAX_TIMER_MS)));
    timer.unref();
    return () => timers.clearTimeout(timer);
  };
}

import { setMaxListeners } from 'node:events';
import { setTimeout as timer } from 'node:timers/promises';

/** Time and randomness, injected so that tests can control them. */
export interface Environment {
  /** Monotonic milliseconds. */
  readonly now: () => number;
  /** Milliseconds since the epoch. */
  readonly wallClock: () => number;
  /** Returns a number in [0, 1). */
  readonly random: () => number;
  /** Starts the timer that limits the whole run, and returns a function that cancels it. */
  readonly startTimeout: (ms: number, expire: () => void) => () => void;
}

export const realEnvironment: Environment = {
  now: () => performance.now(),
  wallClock: () => Date.now(),
  random: () => Math.random(),
  startTimeout(ms, expire) {
    const timeout = setTimeout(expire, ms);
    return () => clearTimeout(timeout);
  },
};

/** The longest delay that a timer supports. A longer one would fire immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Resolves after `ms`, or as soon as the signal aborts. Never rejects. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  try {
    await timer(Math.min(ms, MAX_TIMER_MS), undefined, { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/** Creates a controller whose signal every client can listen to without triggering Node's listener leak warning. */
export function sharedController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}

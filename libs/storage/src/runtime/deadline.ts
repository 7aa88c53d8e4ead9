import { inCleanContext } from './clean-context.js';
import { MAX_TIMER_MS, type Clock } from './clock.js';
import { clearImmediate, clearTimeout, setImmediate, setTimeout } from './real-time.js';

/** A deadline is counted in this many steps. However long the event loop is blocked, that uses up only one of them. */
const STEPS = 10;

interface DeadlineOptions {
  /** Keeps the process alive. It cannot be combined with `clock`. */
  readonly ref?: boolean;
  /** Defaults to real time. */
  readonly clock?: Clock;
}

/**
 * Calls `onExpired` when a server or a disk has had `ms` to respond, and returns a function that cancels the deadline.
 *
 * A plain timer would blame the server for a blocked event loop. It fires before the reply is read, and possibly before the request or the
 * next step of a handshake was even sent. This deadline leaves out most of the blocked time, and expires only after sockets have been read.
 */
export function setDeadline(ms: number, onExpired: () => void, { ref = false, clock }: DeadlineOptions = {}): () => void {
  const stepMs = Math.min(Math.ceil(ms / STEPS), MAX_TIMER_MS);
  let leftMs = ms;
  let afterReading: NodeJS.Immediate | undefined;
  const setTimer = (): (() => void) => (clock ? clock.setTimer(stepMs, step) : setRealTimer(stepMs, step, ref));
  const step = (): void => {
    leftMs -= stepMs;
    if (leftMs > 0) cancelTimer = setTimer();
    else afterReading = setImmediate(onExpired);
  };
  let cancelTimer = setTimer();
  return () => {
    cancelTimer();
    clearImmediate(afterReading);
  };
}

function setRealTimer(ms: number, callback: () => void, ref: boolean): () => void {
  const timer = inCleanContext(() => setTimeout(callback, ms));
  if (!ref) timer.unref();
  return () => clearTimeout(timer);
}

/** Resolves when the work has settled or the time is up, and never rejects. Without a clock, the time is that of {@link setDeadline}. */
export function waitAtMost(ms: number, work: Promise<unknown>, clock?: Clock): Promise<void> {
  return new Promise((resolve) => {
    const cancelTimer = clock ? clock.setTimer(ms, resolve) : setDeadline(ms, resolve);
    const finish = (): void => {
      cancelTimer();
      resolve();
    };
    work.then(finish, finish);
  });
}

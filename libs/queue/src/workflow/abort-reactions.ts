// Many streams close without an error when they are aborted, so a step can return half a value. It then returns as a reaction to the abort,
// whereas the reply to a finished call needs a callback of its own, however long the event loop has stalled.
import { afterMicrotasks } from '../real-timers.js';

/** Each round lets all pending ticks and promise callbacks run. The streams of Node and `fetch` need up to four. */
const ROUNDS = 50;

const reacting = new WeakSet<AbortSignal>();

export function abortAndWatch(controller: AbortController, reason: Error): void {
  const { signal } = controller;
  reacting.add(signal);
  controller.abort(reason);
  void afterReactions().then(() => reacting.delete(signal));
}

/** Whether the signal has just fired, and no timer or I/O has been handled since. */
export function isReactingTo(signal: AbortSignal): boolean {
  return reacting.has(signal);
}

async function afterReactions(): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) await afterMicrotasks();
}

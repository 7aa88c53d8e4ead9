// Threads and processes load this file, so it must not import the storage package.
import { inspect } from 'node:util';

/** Checks what a backoff function has returned. */
export function checkedDelay(ms: unknown): number {
  if (typeof ms === 'number' && Number.isFinite(ms) && ms >= 0) return ms;
  // If an async function rejects and nothing listens, the process terminates.
  Promise.resolve(ms).catch(() => undefined);
  throw new Error(`it must return a finite number of 0 or more, not ${inspect(ms, { depth: -1 })}`);
}

import { ConcurrencyLimiter } from '../../../batching/command-batcher.js';
import type { Clock } from '../../../contract/index.js';
import { isLocked } from './server-errors.js';

/** Ordinary statements usually release their locks sooner than this. */
export const BRIEF_WAIT = '20ms';
const MAX_WAIT_MS = 1000;
const MAX_WAITING_CONNECTIONS = 2;

/**
 * Runs calls that may need a row, id or key that an open application transaction has locked. Each call waits for about a second. Only a few
 * wait on a connection at a time, so that the rest of the pool stays available.
 */
export class LockWaits {
  readonly #waiting = new ConcurrencyLimiter(() => MAX_WAITING_CONNECTIONS);
  #timeouts = 0;

  constructor(private readonly clock: Clock) {}

  /** Rejects with `storage_busy` if the lock is not released in time. `attempt` receives the `lock_timeout` to use, and may be called twice. */
  async run<T>(attempt: (lockTimeout: string) => Promise<T>): Promise<T> {
    let lockError: unknown;
    try {
      return await attempt(BRIEF_WAIT);
    } catch (error) {
      if (!isLocked(error)) throw error;
      lockError = error;
    }
    const untilMs = this.clock.monoMs() + MAX_WAIT_MS;
    const earlierTimeouts = this.#timeouts;
    return this.#waiting.run(async () => {
      // On a busy server, ordinary locks also outlast the brief wait. The time in this line counts only if a call ahead has timed out.
      const remainingMs = this.#timeouts === earlierTimeouts ? MAX_WAIT_MS : Math.floor(untilMs - this.clock.monoMs());
      if (remainingMs <= 0) throw lockError;
      try {
        return await attempt(`${remainingMs}ms`);
      } catch (error) {
        if (isLocked(error)) this.#timeouts++;
        throw error;
      }
    });
  }
}

import type { Clock } from '../../contract/index.js';
import { isLocked } from './server-errors.js';

/** Ordinary statements hold a lock for less. */
export const BRIEF_WAIT = '20ms';
const LONGEST_WAIT_MS = 1000;
/** Connections that wait at a time. */
const MOST_WAITING = 2;

/**
 * For calls that may meet a row, an id or a key which an open transaction of the application holds. Each waits a second at most. However many
 * there are, few connections wait for them, so that the others stay free for claims and acks.
 */
export class LockWaits {
  #waiting = 0;
  readonly #next: (() => void)[] = [];

  constructor(private readonly clock: Clock) {}

  /** Rejects `storage_busy` when the time is over. `attempt` is given the `lock_timeout` of its statements, and may be called twice. */
  async run<T>(attempt: (lockTimeout: string) => Promise<T>): Promise<T> {
    const untilMs = this.clock.monoMs() + LONGEST_WAIT_MS;
    let refusal: unknown;
    try {
      return await attempt(BRIEF_WAIT);
    } catch (error) {
      if (!isLocked(error)) throw error;
      refusal = error;
    }
    await this.#enter();
    try {
      const restMs = Math.floor(untilMs - this.clock.monoMs());
      if (restMs <= 0) throw refusal;
      return await attempt(`${restMs}ms`);
    } finally {
      this.#leave();
    }
  }

  async #enter(): Promise<void> {
    if (this.#waiting < MOST_WAITING) this.#waiting++;
    else await new Promise<void>((resolve) => this.#next.push(resolve));
  }

  #leave(): void {
    const next = this.#next.shift();
    if (next) next();
    else this.#waiting--;
  }
}

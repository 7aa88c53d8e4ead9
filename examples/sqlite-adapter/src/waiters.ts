import { MAX_TIMER_MS, type Clock } from 'orchd/storage';

/** Holds the claims that found no job and are waiting for a change. */
export class Waiters {
  readonly #waiting = new Set<() => void>();
  #changes = 0;

  constructor(private readonly clock: Clock) {}

  /** The number of changes so far. */
  get changes(): number {
    return this.#changes;
  }

  notify(): void {
    this.#changes++;
    for (const wake of [...this.#waiting]) wake();
  }

  /** Resolves at the first change after number `changes`, at the monotonic time `untilMs`, or when the signal aborts. */
  wait(changes: number, untilMs: number, signal?: AbortSignal): Promise<void> {
    if (changes !== this.#changes) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        signal?.removeEventListener('abort', wake);
        this.#waiting.delete(wake);
        resolve();
      };
      const cancel = this.clock.setTimer(Math.min(Math.max(0, untilMs - this.clock.monoMs()), MAX_TIMER_MS), wake);
      signal?.addEventListener('abort', wake);
      this.#waiting.add(wake);
    });
  }
}

import { performance } from 'node:perf_hooks';

/** Only the idle time of the event loop counts, so that a handler that blocks it does not make the storage look slow. */
const idleMs = (): number => performance.nodeTiming.idleTime;

/** Estimates how long one kind of storage call takes, by timing one call at a time. */
export class StorageLatency {
  #isTiming = false;
  #fastestMs: number | undefined;

  constructor(private readonly nowMs = idleMs) {}

  time<T>(call: Promise<T>): Promise<T> {
    if (this.#isTiming) return call;
    this.#isTiming = true;
    const startMs = this.nowMs();
    const finish = (): void => {
      this.#isTiming = false;
      this.#fastestMs = Math.min(this.#fastestMs ?? Infinity, this.nowMs() - startMs);
    };
    call.then(finish, finish);
    return call;
  }

  /** Returns the duration of the fastest call since the previous reading, or 0 if there was none. Slower calls may only have queued. */
  read(): number {
    const ms = this.#fastestMs ?? 0;
    this.#fastestMs = undefined;
    return ms;
  }
}

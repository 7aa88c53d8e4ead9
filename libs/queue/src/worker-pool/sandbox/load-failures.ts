import type { Clock } from '@orchd/storage/core';
import { HandlerUnavailable } from '../delivery.js';
import { POLICY } from '../policy.js';

const { baseMs, capMs } = POLICY.sandbox.loadBackoff;

/**
 * Tracks the handlers whose module failed to load, and allows another try after a delay that doubles. During the delay the pool claims no
 * jobs of that type, and jobs that were already claimed are released without starting a sandbox.
 */
export class LoadFailures {
  readonly #proven = new Set<string>();
  readonly #failures = new Map<string, { times: number; untilMs: number; reason: string }>();

  constructor(
    private readonly clock: Clock,
    /** Called when a type becomes unavailable, and when it may be tried again. */
    private readonly changed: () => void,
  ) {}

  /** Returns the error to release a job with, or null if its handler may be tried. */
  current(type: string): HandlerUnavailable | null {
    const failure = this.#failures.get(type);
    const remainingMs = failure ? Math.ceil(failure.untilMs - this.clock.monoMs()) : 0;
    return remainingMs > 0 ? new HandlerUnavailable(failure!.reason, remainingMs) : null;
  }

  /** Whether the module has failed to load and has not loaded since. */
  has(type: string): boolean {
    return this.#failures.has(type);
  }

  /** Whether the last load succeeded. If so, many sandboxes may load the module at once. */
  isProven(type: string): boolean {
    return this.#proven.has(type);
  }

  /** Sandboxes that load together may fail together, so a failure during the delay does not extend it. */
  add(type: string, why: string): HandlerUnavailable {
    const reason = `the handler's module could not be loaded: ${why}`;
    this.#proven.delete(type);
    const pending = this.current(type);
    if (pending) return new HandlerUnavailable(reason, pending.retryInMs);
    const times = (this.#failures.get(type)?.times ?? 0) + 1;
    const delayMs = Math.min(capMs, baseMs * 2 ** (times - 1));
    this.#failures.set(type, { times, untilMs: this.clock.monoMs() + delayMs, reason });
    this.changed();
    this.#notifyAfterDelay(type, delayMs);
    return new HandlerUnavailable(reason, delayMs);
  }

  loaded(type: string): void {
    this.#proven.add(type);
    this.#failures.delete(type);
  }

  /** Checks the time again, because a timer may fire slightly early. */
  #notifyAfterDelay(type: string, inMs: number): void {
    this.clock.setTimer(inMs, () => {
      const pending = this.current(type);
      if (pending === null) this.changed();
      else this.#notifyAfterDelay(type, pending.retryInMs);
    });
  }
}

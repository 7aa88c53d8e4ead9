import type { Clock } from '@orchd/storage/core';
import { ManualClock } from '@orchd/storage/testing';

/** The clock of a test queue, which can skip a year without firing every tick of the worker pool's periodic tasks. */
export class TestClock extends ManualClock {
  #idleUntilMs = 0;

  /** The pool's view of this clock. A timer that it sets during a skip fires at the end of the skip at the earliest. */
  readonly forPool: Clock = {
    wallMs: () => this.wallMs(),
    monoMs: () => this.monoMs(),
    setTimer: (ms, callback) => this.setTimer(Math.max(ms, this.#idleUntilMs - this.monoMs()), callback),
  };

  /** Advances the clock through a period in which no handler runs and no job becomes due. */
  skip(ms: number): void {
    this.#idleUntilMs = this.monoMs() + ms;
    this.advance(ms);
  }
}

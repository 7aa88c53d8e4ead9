import type { Clock } from '../../../contract/index.js';

/** A timer that can be cut short, for loops that must stop promptly. */
export class InterruptibleSleep {
  #wake = (): void => undefined;

  constructor(private readonly clock: Clock) {}

  wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.clock.setTimer(ms, resolve);
      this.#wake = () => {
        cancel();
        resolve();
      };
    });
  }

  wake(): void {
    this.#wake();
  }
}

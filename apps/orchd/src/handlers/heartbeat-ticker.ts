import type { Clock } from '@orchd/storage';

/**
 * Sends the heartbeats of all running jobs of a handler from one timer. The timer stops only at the first tick without subscribers, so
 * that a stream of short jobs does not start and stop it for each job.
 */
export class HeartbeatTicker {
  readonly #beats = new Set<() => void>();
  #ticking = false;

  constructor(
    private readonly clock: Clock,
    private readonly intervalMs: number,
  ) {}

  /** Calls `beat` every interval until the returned function is called. */
  subscribe(beat: () => void): () => void {
    this.#beats.add(beat);
    if (!this.#ticking) this.#schedule();
    return () => this.#beats.delete(beat);
  }

  #schedule(): void {
    this.#ticking = true;
    this.clock.setTimer(this.intervalMs, () => {
      this.#ticking = this.#beats.size > 0;
      for (const beat of this.#beats) beat();
      if (this.#ticking) this.#schedule();
    });
  }
}

import type { Clock } from '@orchd/storage/core';
import type { Log } from '../logging/log.js';

const EVERY_MS = 3_600_000;

/** Logs skipped runs, which cause no job and no event. Each schedule gets at most one warning an hour. */
export class SkipLog {
  /** In the order of their times, so that the expired entries come first. */
  readonly #loggedAtMs = new Map<string, number>();

  constructor(
    private readonly log: Log,
    private readonly clock: Clock,
  ) {}

  /** @param isBlocked whether an earlier run was in the way */
  report(name: string, at: number, isBlocked: boolean): void {
    const nowMs = this.clock.monoMs();
    for (const [logged, atMs] of this.#loggedAtMs) {
      if (nowMs - atMs < EVERY_MS) break;
      this.#loggedAtMs.delete(logged);
    }
    if (this.#loggedAtMs.has(name)) return;
    this.#loggedAtMs.set(name, nowMs);
    const reason = isBlocked ? 'an earlier run is unfinished' : 'no process ran the schedule in time';
    this.log.warn(`the schedule '${name}' has skipped its run of ${new Date(at).toISOString()}, because ${reason}`);
  }
}

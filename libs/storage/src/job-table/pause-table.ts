import { InvalidArgumentError, LIMITS } from '../contract/index.js';
import { ownString } from '../runtime/own-string.js';
import type { Now, PauseEvent, TimedPause } from './job-event.js';

interface Pause {
  /** On the storage's monotonic clock. It is Infinity if the queue is paused until it is resumed, and during a replay. */
  untilMono: number;
  readonly timed: TimedPause | null;
}

/** The paused queues of one storage (R31). As in JobTable, each change is applied and then returned as an event for the journal. */
export class PauseTable {
  readonly #pauses = new Map<string, Pause>();
  #wasUsed = false;

  /** Returns how many ms the queue stays paused: 0 if it is not paused, and Infinity if it is paused until it is resumed. */
  restMs(queue: string, now: Now): number {
    const pause = this.#pauses.get(queue);
    if (pause === undefined) return 0;
    if (pause.untilMono > now.mono) return pause.untilMono - now.mono;
    this.#pauses.delete(queue);
    return 0;
  }

  /** Returns the paused queues, each with the timestamp at which its pause expires, if it does. */
  current(now: Now): Map<string, number | undefined> {
    const paused = [...this.#pauses].filter(([queue]) => this.restMs(queue, now) > 0);
    return new Map(paused.map(([queue, { timed }]) => [queue, timed?.[1]]));
  }

  /**
   * Returns null if the queue is already paused for at least that long. Throws `invalid_argument` if too many queues are paused.
   *
   * @param forMs Infinity pauses the queue until it is resumed.
   */
  pause(queue: string, forMs: number, now: Now): PauseEvent | null {
    const restMs = this.restMs(queue, now);
    if (restMs >= forMs) return null;
    if (this.current(now).size >= LIMITS.pausedQueues && restMs === 0)
      throw new InvalidArgumentError('queue', `cannot be paused: the limit of ${LIMITS.pausedQueues} paused queues has been reached`);
    this.#wasUsed = true;
    const name = ownString(queue);
    this.#pauses.set(name, { untilMono: now.mono + forMs, timed: forMs === Infinity ? null : [name, now.wall + forMs, forMs] });
    return this.toEvent();
  }

  resume(queue: string): PauseEvent | null {
    return this.#pauses.delete(queue) ? this.toEvent() : null;
  }

  /** Returns null until a queue has been paused. */
  toEvent(): PauseEvent | null {
    if (!this.#wasUsed) return null;
    const pauses = [...this.#pauses];
    const queues = pauses.flatMap(([queue, { timed }]) => (timed === null ? [queue] : []));
    const timed = pauses.flatMap(([, pause]) => (pause.timed === null ? [] : [pause.timed]));
    return timed.length === 0 ? { kind: 'pause', queues } : { kind: 'pause', queues, timed };
  }

  /** Applies a replayed event. */
  apply({ queues, timed = [] }: PauseEvent): void {
    this.#wasUsed = true;
    this.#pauses.clear();
    for (const queue of queues) this.#pauses.set(queue, { untilMono: Infinity, timed: null });
    for (const pause of timed) this.#pauses.set(pause[0], { untilMono: Infinity, timed: pause });
  }

  /** As with a delay, the rest of a pause is never longer than the whole pause, however the wall clock has moved (R9). */
  endReplay(now: Now): void {
    for (const [queue, pause] of this.#pauses) {
      if (pause.timed === null) continue;
      const [, untilAt, forMs] = pause.timed;
      pause.untilMono = now.mono + Math.min(untilAt - now.wall, forMs);
      if (pause.untilMono <= now.mono) this.#pauses.delete(queue);
    }
  }
}

import { randomUUID } from 'node:crypto';
import type { ActivityDto } from './dto/stats.dto.js';

const MINUTE_MS = 60_000;
const MINUTES = 60;

interface Minute {
  readonly at: number;
  readonly queues: Map<string, Figures>;
}

interface Figures {
  done: number;
  died: number;
  longestWaitMs: number;
}

/** Records the last hour of this process's work by minute and queue. Longer histories belong in a metrics system. */
export class Activity {
  readonly #process = randomUUID();
  #minutes: Minute[] = [];

  constructor(private readonly now: () => number = Date.now) {}

  ended(queue: string, how: 'done' | 'died'): void {
    this.#figuresOf(queue)[how]++;
  }

  /** Records that a job has waited this long, whether or not it has started since. */
  waited(queue: string, ms: number): void {
    const figures = this.#figuresOf(queue);
    if (ms > figures.longestWaitMs) figures.longestWaitMs = ms;
  }

  /** Reports on one queue, or on all queues combined. */
  lastHour(only?: string): ActivityDto {
    const from = this.#currentMinute().at - (MINUTES - 1) * MINUTE_MS;
    const zeroes = () => new Array<number>(MINUTES).fill(0);
    const [done, died, waits] = [zeroes(), zeroes(), zeroes()];
    for (const { at, queues } of this.#minutes) {
      const i = (at - from) / MINUTE_MS;
      for (const [queue, figures] of queues) {
        if (only !== undefined && queue !== only) continue;
        done[i]! += figures.done;
        died[i]! += figures.died;
        waits[i] = Math.max(waits[i]!, figures.longestWaitMs);
      }
    }
    return { process: this.#process, from, done, died, longest_wait_ms: waits };
  }

  #figuresOf(queue: string): Figures {
    const { queues } = this.#currentMinute();
    let figures = queues.get(queue);
    if (figures === undefined) queues.set(queue, (figures = { done: 0, died: 0, longestWaitMs: 0 }));
    return figures;
  }

  #currentMinute(): Minute {
    const at = Math.floor(this.now() / MINUTE_MS) * MINUTE_MS;
    const last = this.#minutes.at(-1);
    if (last?.at === at) return last;
    const minute = { at, queues: new Map<string, Figures>() };
    // The clock may have been set back, so minutes in the future are dropped too.
    this.#minutes = [...this.#minutes.filter((past) => past.at < at && past.at > at - MINUTES * MINUTE_MS), minute];
    return minute;
  }
}

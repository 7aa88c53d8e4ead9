import type { StorageAdapter } from '@orchd/storage/core';
import { inWords } from '../logging/log.js';
import type { PoolSettings } from './pool-options.js';

/** A hold that starts or grows by less than this is left to the next regular heartbeat, so that a burst of 429s adds few writes. */
const ANNOUNCED_MS = 1000;

interface Hold {
  untilMs: number;
  /** How many of the queue's holds the storage does not enforce, either not yet or because the pause has failed. */
  local: number;
}

/** What the holds need from the worker loop. */
export interface HeldLoop {
  releasePaused(queue: string, groupKey?: string, stored?: Promise<unknown>): void;
  wake(): void;
}

/**
 * Implements `RateLimited`. The storage's timed pause stops all processes. This class stops the current process until that pause is
 * stored, and no longer, so that an operator can resume the queue. If the pause cannot be stored, the local hold lasts the whole time.
 */
export class QueueHolds {
  /** Increases whenever a pause has been stored. A claim that was sent before that may still return jobs. */
  version = 0;
  readonly #holds = new Map<string, Hold>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly loop: () => HeldLoop,
    private readonly announce: () => void,
  ) {}

  /** Lists the holds whose time has not passed. The heartbeat reports them, because the storage does not record why a queue is paused. */
  remaining(): [queue: string, remainingMs: number][] {
    const nowMs = this.settings.clock.monoMs();
    return [...this.#holds].filter(([, { untilMs }]) => untilMs > nowMs).map(([queue, { untilMs }]) => [queue, Math.ceil(untilMs - nowMs)]);
  }

  /** Whether this process must not claim jobs of the queue. */
  blocks(queue: string): boolean {
    return (this.#holds.get(queue)?.local ?? 0) > 0;
  }

  /** Whether the jobs of a claim must be released instead of started. `version` is the value at the time the claim was sent. */
  overtook(queue: string, version: number): boolean {
    const hold = this.#holds.get(queue);
    return hold !== undefined && (hold.local > 0 || (version !== this.version && this.settings.clock.monoMs() < hold.untilMs));
  }

  /** Keeps the jobs of a group that have not reached their handlers from doing so. They are released once the storage holds the group. */
  addGroup(queue: string, key: string, stored: Promise<unknown>): void {
    this.loop().releasePaused(queue, key, stored);
  }

  /** Holds the queue at once. Resolves with whether the storage has paused it too, and never rejects. */
  async add(queue: string, forMs: number): Promise<boolean> {
    const { clock, log } = this.settings;
    const untilMs = clock.monoMs() + forMs;
    const hold = this.#holds.get(queue) ?? { untilMs: -Infinity, local: 0 };
    const addedMs = Math.min(forMs, untilMs - hold.untilMs);
    const isFirst = hold.local++ === 0;
    hold.untilMs = Math.max(hold.untilMs, untilMs);
    this.#holds.set(queue, hold);
    this.loop().releasePaused(queue);
    const lift = (): void => {
      hold.local--;
      this.loop().wake();
    };
    try {
      await this.storage.pause(queue, { forMs });
    } catch (error) {
      if (isFirst) log.warn(`the queue '${queue}' is rate limited, but only this process waits: ${inWords(error)}`);
      clock.setTimer(Math.max(0, untilMs - clock.monoMs()), lift);
      return false;
    }
    this.version++;
    lift();
    if (addedMs >= ANNOUNCED_MS) this.announce();
    return true;
  }
}

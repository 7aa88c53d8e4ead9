import type { Clock, StorageAdapter } from '@orchd/storage/core';
import { inCleanContext } from '@orchd/storage/internal';
import { inWords, type Log } from '../logging/log.js';

export interface PeriodicSettings {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns a number in [0, 1). */
  readonly random: () => number;
}

/**
 * Calls `tick` after each interval, from `start` until `stop`. Ticks never overlap, because the next interval starts when a tick has
 * finished. A failed tick does not stop the service, and only the first of consecutive failures is logged. `start` and `stop` can be called
 * repeatedly and in any order.
 */
export abstract class PeriodicService {
  protected readonly clock: Clock;
  protected readonly log: Log;
  readonly #random: () => number;
  #running: AbortController | null = null;
  #cancelTimer: (() => void) | null = null;
  /** When the timer of the current tick was due, or that of the next one between ticks. */
  protected dueMs = 0;
  #tick: Promise<void> | null = null;
  #isHastened = false;
  /** The calls of `tickNow` whose tick has not started yet. */
  readonly #waiters: { resolve(tick: void | Promise<void>): void; reject(error: unknown): void }[] = [];
  /** Whether the last tick failed. */
  #failing = false;

  constructor(settings: PeriodicSettings) {
    this.clock = settings.clock;
    this.log = settings.log;
    this.#random = settings.random;
  }

  /** The prefix of log messages. */
  protected abstract readonly name: string;
  /** Whether the first tick runs immediately instead of after an interval. */
  protected readonly ticksAtStart: boolean = false;
  /** Called before each interval, so the value may change. */
  protected abstract intervalMs(): number;
  /** Up to this fraction of the interval is added at random, so that processes that start together do not tick together. */
  protected readonly jitter: number = 0;
  /**
   * @param signal fires on `stop`, so that a long tick can return early
   * @param lateMs how late the timer fired, because the event loop was blocked or the process was suspended
   */
  protected abstract tick(signal: AbortSignal, lateMs: number): void | Promise<void>;

  start(): void {
    if (this.#running) return;
    this.#running = new AbortController();
    if (this.ticksAtStart) this.#run(this.#running.signal, 0);
    else this.#wait(this.#running.signal);
  }

  /** Resolves when the current tick, if any, has finished. */
  async stop(): Promise<void> {
    this.#running?.abort();
    this.#running = null;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    for (const waiter of this.#waiters.splice(0)) waiter.resolve();
    await this.#tick;
  }

  /** Settles with the outcome of a tick that starts after this call. Resolves without a tick if the service is stopped. */
  tickNow(): Promise<void> {
    if (!this.#running) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.hasten();
    });
  }

  /** Runs the next tick now, or right after the current one. */
  protected hasten(): void {
    this.#isHastened = this.#tick !== null;
    if (!this.#running || !this.#cancelTimer) return;
    this.#cancelTimer();
    this.#run(this.#running.signal, 0);
  }

  /** Applies a shorter interval to the current wait. A tick that is due sooner keeps its timer, so it still reports how late it is. */
  refreshInterval(): void {
    if (!this.#running || !this.#cancelTimer || this.dueMs <= this.clock.monoMs() + this.intervalMs()) return;
    this.#cancelTimer();
    this.#wait(this.#running.signal);
  }

  #wait(signal: AbortSignal): void {
    const interval = this.intervalMs() * (1 + this.jitter * this.#random());
    this.dueMs = this.clock.monoMs() + interval;
    this.#cancelTimer = this.clock.setTimer(interval, () => this.#run(signal, Math.max(0, this.clock.monoMs() - this.dueMs)));
  }

  #run(signal: AbortSignal, lateMs: number): void {
    this.#cancelTimer = null;
    // The service was restarted while its last tick is still running.
    if (this.#tick) return this.#wait(signal);
    const done = (): void => {
      this.#failing = false;
    };
    const again = (): void => {
      this.#tick = null;
      if (signal.aborted) return;
      if (!this.#isHastened) return this.#wait(signal);
      this.#isHastened = false;
      this.#run(signal, 0);
    };
    const waiters = this.#waiters.splice(0);
    try {
      // A request can hasten a tick, and a manual clock fires its timers in the context of the test.
      const work = inCleanContext(() => this.tick(signal, lateMs));
      for (const waiter of waiters) waiter.resolve(work);
      if (work !== undefined) this.#tick = work.then(done, (error: unknown) => this.#warnOnce(error)).then(again);
      else {
        done();
        again();
      }
    } catch (error) {
      for (const waiter of waiters) waiter.reject(error);
      this.#warnOnce(error);
      again();
    }
  }

  #warnOnce(error: unknown): void {
    if (!this.#failing) this.log.warn(`${this.name}: ${inWords(error)}`);
    this.#failing = true;
  }
}

/** A periodic service that also ticks at its start and when a broadcast announces a change, so that it can poll rarely. */
export abstract class NotifiedService extends PeriodicService {
  protected override readonly ticksAtStart = true;
  #isListening = false;

  constructor(
    settings: PeriodicSettings,
    protected readonly storage: StorageAdapter,
    private readonly channel: string,
  ) {
    super(settings);
  }

  /** Whether changes are announced. Otherwise only polling finds them. */
  protected get isNotified(): boolean {
    return this.#isListening && receivesBroadcasts(this.storage);
  }

  /** Await this before a tick reads, so that no change falls between the read and the first message. After a failure, the next tick tries again. */
  protected async listen(signal: AbortSignal, isRelevant: (message: string) => boolean = () => true): Promise<void> {
    if (this.#isListening) return;
    const onMessage = (message: string): void => {
      if (isRelevant(message)) this.hasten();
    };
    const stop = await this.storage.onBroadcast(this.channel, onMessage).catch(() => null);
    if (stop === null || signal.aborted) return stop?.();
    this.#isListening = true;
    signal.addEventListener('abort', () => {
      this.#isListening = false;
      stop();
    });
  }
}

/** Whether this process receives the broadcasts of all processes that use the storage. */
export function receivesBroadcasts(storage: StorageAdapter): boolean {
  const { shared, broadcasts } = storage.capabilities;
  return !shared || (broadcasts === true && !storage.health().missesBroadcasts);
}

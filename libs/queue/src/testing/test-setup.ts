import { performance } from 'node:perf_hooks';
import { checkInteger } from '@orchd/storage/internal';
import { timestampMs, type Instant } from '../job/instant.js';
import type { Log } from '../logging/log.js';
import { clearInterval, setInterval } from '../real-timers.js';
import type { WorkerPoolOptions } from '../worker-pool/pool-options.js';
import { TestClock } from './test-clock.js';
import { WatchedStorage } from './watched-storage.js';

const TICK_MS = 5;
/** Finished jobs are kept however far a test moves the clock, and a shutdown does not wait long for a handler that never returns. */
const DEFAULTS: WorkerPoolOptions = { keepFinishedMs: 0, keepFinished: 0, shutdownGraceMs: 1000 };
const MIXED_CLOCKS =
  "A job's runAt is in the future for Date.now(), but has passed on the test queue's clock, so the job is due at once. Pass the option startAt: Date.now(), or use delayMs";
/** Without jitter, every backoff is exactly as long as its formula says. */
const NO_JITTER = () => 0;

/** The clock, the storage and the pool options that `createTestQueue` and `OrchdTestingModule` share. */
export class TestSetup {
  readonly clock: TestClock;
  readonly storage: WatchedStorage;
  #timer: NodeJS.Timeout | undefined;

  constructor(startAt: Instant | undefined, log: Pick<Log, 'warn'>) {
    if (typeof startAt === 'number') checkInteger('startAt', startAt, 0, Number.MAX_SAFE_INTEGER);
    this.clock = new TestClock(startAt === undefined || typeof startAt === 'number' ? startAt : timestampMs('startAt', startAt));
    this.storage = new WatchedStorage({ clock: this.clock, random: NO_JITTER });
    this.storage.onMixedClocks = () => log.warn(MIXED_CLOCKS);
  }

  poolOptions(given: WorkerPoolOptions): WorkerPoolOptions {
    return { ...DEFAULTS, ...given, clock: this.clock.forPool, random: NO_JITTER };
  }

  /** Advances the clock in real time during a shutdown. Otherwise the grace period of a handler that never returns would never expire. */
  startClock(): void {
    let atMs = performance.now();
    this.#timer ??= setInterval(() => {
      const ms = Math.floor(performance.now() - atMs);
      atMs += ms;
      this.clock.advance(ms);
    }, TICK_MS);
  }

  stopClock(): void {
    clearInterval(this.#timer);
  }
}

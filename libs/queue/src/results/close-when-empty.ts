import { hasCode, InvalidArgumentError } from '@orchd/storage/core';
import { checkObject, checkOptions, type OptionChecks } from '@orchd/storage/internal';
import type { Log } from '../logging/log.js';
import { isDuration } from '../mistakes/durations.js';
import { defaultClock } from '../time/default-clock.js';
import type { DeliveryEvents } from '../worker-pool/delivery-events.js';
import type { UnservedJobs } from '../worker-pool/supervise/unserved-jobs.js';
import { MISSING_KEY_TOPIC } from '../worker-pool/unreadable-jobs.js';
import { EmptyWait, type WaitHost } from './until-empty.js';

/** The options of `Queue.closeWhenEmpty`. */
export interface CloseWhenEmptyOptions {
  /** The shutdown starts after this many milliseconds at the latest. Running jobs then have `shutdownGraceMs` to finish. */
  readonly timeoutMs: number;
  /** A retry, a sleep, a delayed child or the timeout of a signal is waited for if it is due within this many milliseconds. Default: 0. */
  readonly withinMs?: number;
}

interface ServingPool {
  readonly queues: ReadonlyMap<string, unknown>;
  readonly deliveryEvents: DeliveryEvents;
  start(): void;
  requeueUnfinishedJobs(): void;
  prune(): Promise<void>;
  unservedNow(): Promise<readonly UnservedJobs[]>;
}

const OPTION_CHECKS: OptionChecks<CloseWhenEmptyOptions> = {
  timeoutMs: isDuration(),
  withinMs: isDuration(),
};

/** The part of `closeWhenEmpty` before the shutdown. Resolves with whether the served queues became empty in time. */
export async function workUntilEmpty(
  host: WaitHost,
  pool: ServingPool | null,
  log: Log,
  options: Partial<CloseWhenEmptyOptions> = {},
): Promise<boolean> {
  checkObject('options', options);
  const { timeoutMs, withinMs = 0 } = checkOptions('closeWhenEmpty', options, OPTION_CHECKS);
  if (timeoutMs === undefined) throw new InvalidArgumentError('timeoutMs', 'is required');
  if (!pool) throw new InvalidArgumentError('handlers', 'are required for closeWhenEmpty, and workers must not be 0');
  // A job that needs another key or newer code is released with a delay, so the queue looks empty although work is left.
  let hasLeftJob = false;
  pool.deliveryEvents.subscribe((event) => {
    hasLeftJob ||= event.kind === 'tooNew' || (event.kind === 'warning' && event.topic === MISSING_KEY_TOPIC);
  });
  pool.requeueUnfinishedJobs();
  pool.start();

  // The deadline has its own timer, because the wait checks its timeout only after the storage has answered.
  let cancelTimer!: () => void;
  const deadline = new Promise<false>((resolve) => (cancelTimer = defaultClock(host.storage).setTimer(timeoutMs, () => resolve(false))));
  const pruned = pool.prune();
  const wait = new EmptyWait(host, { queue: Array.from(pool.queues.keys()), withinMs }, () => pool.unservedNow());
  const emptied = wait.run().then(
    () => !hasLeftJob,
    (error: unknown) => {
      if (hasCode(error, 'not_finished')) log.warn(`closeWhenEmpty: ${error.message}`);
      else if (!hasCode(error, 'draining')) throw error;
      return false;
    },
  );
  try {
    const isEmpty = await Promise.race([emptied, deadline]);
    await Promise.race([pruned, deadline]);
    return isEmpty;
  } finally {
    cancelTimer();
  }
}

import type { Clock } from '@orchd/storage';
import type { Logger } from './logger.js';

const INTERVAL_MS = 1000;

/** Logs the progress of a WAL replay in bytes, at most once a second, so that a short replay stays silent. */
export function replayLog(log: Pick<Logger, 'info'>, clock: Clock): (done: number, total: number) => void {
  let loggedAt = clock.monoMs();
  return (done, total) => {
    const now = clock.monoMs();
    if (now - loggedAt < INTERVAL_MS) return;
    loggedAt = now;
    log.info({ done, total, percent: Math.floor((100 * done) / Math.max(1, total)) }, 'replaying the log');
  };
}

import { backoffDelayMs, hasCode, type BackoffBounds, type ErrorCode } from '@orchd/storage/core';

/** Including jitter, the delay is at most a second. A recovered storage is used promptly, and one that is down is not flooded. */
const BOUNDS: BackoffBounds = { baseMs: 10, capMs: 666 };

/** Errors that may go away by themselves. Repeating a settle is safe, whether or not the first one arrived (R4). */
const TRANSIENT: readonly ErrorCode[] = ['storage_unavailable', 'storage_full', 'storage_slow', 'storage_busy', 'outcome_unknown'];

/** The delay before the next try, after `n` consecutive failures of a storage call. */
export function storageRetryMs(n: number, random: () => number): number {
  return backoffDelayMs(BOUNDS, n, random);
}

export function isTransient(error: unknown): boolean {
  return TRANSIENT.some((code) => hasCode(error, code));
}

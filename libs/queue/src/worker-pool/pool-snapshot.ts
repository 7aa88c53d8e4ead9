import type { Delivery } from './delivery.js';

/** The mutable counters behind a {@link PoolSnapshot}, which documents them. */
export interface PoolCounters {
  retried: number;
  requeued: number;
  staleRejected: number;
  replaced: number;
  zombies: number;
}

/** The state of this process's workers. */
export interface WorkerFigures {
  /** The total number of workers in all queues. */
  readonly configured: number;
  /** Workers that have not exceeded their heartbeat timeout. This is 0 before the start and during a shutdown. */
  readonly healthy: number;
  /** Workers that have a job. */
  readonly busy: number;
  /** How many workers have been replaced since the start, because their handler crashed or was abandoned. */
  readonly replaced: number;
  /** Abandoned handlers that have not returned yet. */
  readonly zombies: number;
  /** The run time of the oldest running handler in milliseconds, or 0 if none is running. */
  readonly longestRunMs: number;
}

/** The state of a worker pool, and its counters since the process started. */
export interface PoolSnapshot {
  /** The current state of the workers. */
  readonly workers: WorkerFigures;
  /** Failed attempts that were scheduled for a retry. */
  readonly retried: number;
  /** Jobs that this process requeued because their worker hung or their lease expired. */
  readonly requeued: number;
  /** Outcomes that were rejected because the job had already been taken from its worker. */
  readonly staleRejected: number;
}

export const NO_WORKERS: PoolSnapshot = {
  workers: { configured: 0, healthy: 0, busy: 0, replaced: 0, zombies: 0, longestRunMs: 0 },
  retried: 0,
  requeued: 0,
  staleRejected: 0,
};

/** @param isRunning false before the start and while shutting down */
export function snapshotOf(
  size: number,
  busy: readonly Delivery[],
  counters: PoolCounters,
  isRunning: boolean,
  nowMs: number,
): PoolSnapshot {
  const { retried, requeued, staleRejected, replaced, zombies } = counters;
  const longestRunMs = Math.max(0, ...busy.map((delivery) => delivery.ranMs(nowMs) ?? 0));
  const silent = busy.filter((delivery) => delivery.isSilent(nowMs)).length;
  const healthy = isRunning ? Math.max(0, size - silent) : 0;
  return { workers: { configured: size, healthy, busy: busy.length, replaced, zombies, longestRunMs }, retried, requeued, staleRejected };
}

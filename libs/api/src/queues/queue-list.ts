import type { Fleet } from '@orchd/queue';
import { noJobs, type JobCounts, type QueueStates, type StorageAdapter } from '@orchd/storage/core';
import type { Snapshot } from '../monitoring/snapshot.js';
import type { AllQueuesDto, QueueDto } from './queue.dto.js';

/** A pause and the heartbeat that reports it are separate writes, so their times differ slightly. */
const SAME_PAUSE_MS = 2000;

/** Lists the queues that are paused or have jobs that are ready, active or waiting for a slot, sorted by name. */
export async function listQueues(snapshot: Snapshot): Promise<QueueDto[]> {
  const [queues, backlogs] = await Promise.all([snapshot.queues(), snapshot.backlog()]);
  const oldest = new Map<string, number>();
  for (const { queue, oldestAt } of backlogs) oldest.set(queue, Math.min(oldestAt, oldest.get(queue) ?? Infinity));
  return queues.map(({ queue, paused, pausedUntil, ready, active, waitingForSlot }) => ({
    queue,
    paused,
    ...(pausedUntil !== undefined && { paused_until: pausedUntil }),
    ready,
    active,
    oldest_at: oldest.get(queue) ?? null,
    ...(waitingForSlot && { waiting_for_slot: waitingForSlot }),
  }));
}

/** Marks each pause that expires together with a rate limit of a process. An operator's pause that replaced the limit expires at another time. */
export async function withRateLimits(queues: QueueDto[], fleet: Fleet, storage: StorageAdapter): Promise<QueueDto[]> {
  if (queues.every(({ paused_until: until }) => until === undefined)) return queues;
  const [processes, now] = await Promise.all([fleet.processes(), storage.wallTime()]);
  const limits = processes.flatMap(({ rateLimits, heartbeatAgeMs }) =>
    Object.entries(rateLimits ?? {}).map(([queue, remainingMs]) => ({ queue, until: now - heartbeatAgeMs + remainingMs })),
  );
  return queues.map((row) => {
    const isLimited = limits.some(
      ({ queue, until }) => queue === row.queue && Math.abs(until - (row.paused_until ?? Infinity)) < SAME_PAUSE_MS,
    );
    return isLimited ? { ...row, rate_limited: true } : row;
  });
}

/** Adds the counts of the other states, and the queues that have only such jobs. The counts in `busy` are newer and take precedence. */
export function withAllStates(busy: readonly QueueDto[], { queues, partial }: QueueStates): AllQueuesDto {
  const idle = { paused: false, ready: 0, active: 0, oldest_at: null };
  const rows = new Map<string, QueueDto & JobCounts>(queues.map(({ queue, counts }) => [queue, { queue, ...counts, ...idle }]));
  for (const row of busy) rows.set(row.queue, { ...noJobs(), ...rows.get(row.queue), ...row });
  return {
    queues: [...rows.keys()].sort().map((queue) => rows.get(queue)!),
    partial: partial.filter((state) => state !== 'ready' && state !== 'active'),
  };
}

// Ties an action to one wait of a job. The job's epoch cannot do that, because each poll and each other wait that finishes raises it.
import { hash } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { Job, QueueService, TimelineEntry } from '@orchd/queue';
import { OrchdError, type StorageAdapter } from '@orchd/storage/core';

/** A delivery that only polls takes a few milliseconds. */
const DELIVERY_CHECKS = 20;
const DELIVERY_CHECK_MS = 100;

type PendingWait = TimelineEntry & { readonly kind: 'sleep' | 'children' | 'signal'; readonly name: string };

/**
 * Returns the `wait_id` of an entry, or undefined if the entry is no pending call, or its signal has already arrived. The id changes when a
 * newer wait for the same signal starts, because that wait would take the answer, and when a clean-up takes over the call.
 */
export function waitIdOf({ kind, status, name, signal }: TimelineEntry, entries: readonly TimelineEntry[]): string | undefined {
  if (status !== 'waiting' || kind === 'step' || name === undefined) return undefined;
  const related = signal === undefined ? [] : entries.filter((entry) => entry.signal === signal);
  if (related.some((entry) => entry.status === 'not_taken' && entry.error === undefined)) return undefined;
  const rounds = related.filter((entry) => entry.kind === 'signal').length;
  return hash('sha256', JSON.stringify([kind, name, rounds, entries.at(-1)!.kind === 'clean_up'])).slice(0, 16);
}

/** Rejects with `conflict` unless this wait is pending, and is a wait for this signal. */
export async function assertAwaits(
  queue: QueueService,
  storage: StorageAdapter,
  id: string,
  waitId: string,
  signal: string,
): Promise<void> {
  const wait = await findPending(queue, storage, id, waitId);
  if (wait?.signal !== signal) throw new OrchdError('conflict', 'the job no longer waits for this signal');
}

/** Rejects with `conflict` unless this wait is pending and has a deadline, which a `ctx.children` call always has. */
export async function stopWait(queue: QueueService, storage: StorageAdapter, id: string, waitId: string): Promise<Job> {
  // A delivery that is running would not notice the change.
  for (let checks = 1; (await queue.getWithPlaceholders(id))?.state === 'active'; checks++) {
    if (checks === DELIVERY_CHECKS) throw new OrchdError('conflict', 'the job is running. Try again when it is waiting');
    await setTimeout(DELIVERY_CHECK_MS);
  }
  const wait = await findPending(queue, storage, id, waitId);
  if (wait === undefined) throw new OrchdError('conflict', 'this wait has already finished');
  if (wait.kind === 'signal' && wait.until === undefined)
    throw new OrchdError('conflict', 'a wait for a signal without a timeout cannot be stopped');
  return queue.queueParts.actions.stopWait(id, wait);
}

async function findPending(queue: QueueService, storage: StorageAdapter, id: string, waitId: string): Promise<PendingWait | undefined> {
  const [timeline, now] = await Promise.all([queue.timeline(id), storage.wallTime()]);
  if (timeline === null) throw new OrchdError('not_found', `there is no job ${id}`);
  const { entries } = timeline;
  return entries.find((entry): entry is PendingWait => (entry.until ?? Infinity) > now && waitIdOf(entry, entries) === waitId);
}

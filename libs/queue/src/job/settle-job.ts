// These functions settle a delivery, and apply `removeOnDone` and `removeOnDead` of the job and of its handler.
import { hasCode, systemClock } from '@orchd/storage';
import type { JobError, JobRecord, NackDisposition, StorageAdapter, Transaction } from '@orchd/storage';
import type { HandlerOptions } from '../handler/handler.js';
import { isAwaited, leaveRemovalToWaiter } from './awaited-job.js';
import { KnownWaits } from './known-waits.js';
import { RemovedJobs, type FinalOutcome } from './removed-jobs.js';

/** A delivered job, and its handler if this process has one. */
export interface Delivered {
  readonly job: JobRecord;
  readonly handler?: { readonly options: HandlerOptions };
}

export function ackJob(storage: StorageAdapter, delivered: Delivered, result: string | null, transaction?: Transaction): Promise<void> {
  const { job } = delivered;
  if (!isRemoved(storage, delivered, 'removeOnDone'))
    return storage.ack(job, result, transaction === undefined ? undefined : { transaction });
  if (!job.removeOnDone && isAwaited(job))
    return leaveRemovalToWaiter(storage, job, transaction).then(() => storage.ack(job, result, { transaction }));
  return remembering(storage, job, { state: 'done', result }, () => storage.ack(job, result, { transaction, remove: true }));
}

export function nackJob(storage: StorageAdapter, delivered: Delivered, error: JobError, disposition: NackDisposition): Promise<void> {
  const { job } = delivered;
  const attempts = job.attempts + 1;
  const isDead = 'dead' in disposition || attempts >= job.maxAttempts;
  if (!isDead || !isRemoved(storage, delivered, 'removeOnDead')) return storage.nack(job, error, disposition);
  if (!job.removeOnDead && isAwaited(job)) return leaveRemovalToWaiter(storage, job).then(() => storage.nack(job, error, disposition));
  const outcome = { state: 'dead', attempts, error: { ...error, at: systemClock.wallMs() } } as const;
  return remembering(storage, job, outcome, () => storage.nack(job, error, disposition, { remove: true }));
}

/** Requeues a job whose worker hangs. The requeue that exceeds `maxRequeues` makes the job dead (R6). */
export function requeueJob(storage: StorageAdapter, job: JobRecord, message: string): Promise<void> {
  const send = (): Promise<void> => storage.requeue(job, 'hung', message);
  if (!job.removeOnDead || job.requeues < job.maxRequeues) return send();
  return remembering(
    storage,
    job,
    { state: 'dead', attempts: job.attempts, error: { code: 'hung', message, at: systemClock.wallMs() } },
    send,
  );
}

/** A storage that cannot remove jobs would reject the settle, and the job would stay active. The pool warns about such a handler. */
function isRemoved(storage: StorageAdapter, { job, handler }: Delivered, option: 'removeOnDone' | 'removeOnDead'): boolean {
  return job[option] ?? (handler?.options[option] === true && storage.capabilities.retention === true);
}

async function remembering(storage: StorageAdapter, job: JobRecord, outcome: FinalOutcome, send: () => Promise<void>): Promise<void> {
  RemovedJobs.of(storage).add(job, outcome);
  const waits = KnownWaits.of(storage);
  try {
    // The outcome is shared first, so that a waiter finds it even if this process dies right after the removal.
    if (waits.has(job.id)) await waits.keep(job.id);
    await send();
  } catch (error) {
    if (!hasCode(error, 'outcome_unknown')) forgetOutcome(storage, job.id);
    throw error;
  }
}

/** Call this if the storage has not recorded the outcome of a job that was to be removed. */
export function forgetOutcome(storage: StorageAdapter, id: string): void {
  KnownWaits.of(storage).withdraw(id);
  RemovedJobs.of(storage).forget(id);
}

export function isLastAttempt({ attempts, maxAttempts }: JobRecord): boolean {
  return attempts + 1 >= maxAttempts;
}

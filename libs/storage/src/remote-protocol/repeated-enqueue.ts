import { hasCode, OrchdError } from '../contract/index.js';
import type { EnqueueOptions, EnqueueOutcome, NewJob, StorageAdapter } from '../contract/index.js';
import { GENERATED_KEY_PREFIX } from '../contract/signals.js';
import { invoke, type CallName } from './protocol.js';

/** Distinguishes a job that was never stored from one that was stored and then deleted. */
export interface DeletionHistory {
  /** Returns the time on the clock that sets the `createdAt` of jobs. */
  nowMs(): number;
  has(id: string): boolean;
  /** Returns true if `has` knows every deleted job that was created at or after this time. */
  coversJobsSince(atMs: number): boolean;
}

export type ServableStorage = StorageAdapter & { readonly deletions?: DeletionHistory | undefined };

type RepeatedEnqueue = readonly [jobs: readonly NewJob[], options: EnqueueOptions | undefined, newIds: readonly string[], sentAt?: number];

type RepeatedSignal = readonly [id: string, name: string, text: string, options: { readonly key: string }];

/** Executes a call whose arguments have the form in which the stream carries them. It starts before this function returns. */
export function execute(storage: ServableStorage, name: CallName, args: readonly unknown[]): Promise<unknown> {
  if (name === 'signal' && args[4] === true) return signalAgain(storage, ...(args as RepeatedSignal));
  const isRepeat = name === 'enqueue' && args[2] !== undefined;
  return isRepeat ? enqueueAgain(storage, ...(args as RepeatedEnqueue)) : invoke(storage, name, args);
}

/** Answers a signal that may already have been stored. A rejection proves nothing, because the job may have run and been removed since. */
async function signalAgain(storage: ServableStorage, ...[id, name, text, options]: RepeatedSignal): Promise<boolean> {
  try {
    return (await storage.signal(id, name, text, options)) || options.key.startsWith(GENERATED_KEY_PREFIX);
  } catch (error) {
    throw hasCode(error, 'invalid_argument') ? error : unknownOutcome([], error);
  }
}

/**
 * Answers an enqueue that may already have been executed, because its response was lost. The batch is written only if none of its jobs can
 * have been stored and deleted since, because such a job would run twice.
 *
 * @param newIds The ids that the client generated for this batch. If a job has one of them, the whole batch was stored (R12).
 * @param sentAt The server's time before the first attempt. It is absent if that server kept no history of deletions.
 */
async function enqueueAgain(
  storage: ServableStorage,
  ...[jobs, options, newIds, sentAt = -Infinity]: RepeatedEnqueue
): Promise<EnqueueOutcome[]> {
  const { deletions } = storage;
  const isNew = new Set(newIds);
  let rejection: OrchdError | undefined;
  if (deletions?.coversJobsSince(sentAt) && !jobs.some(({ id }) => deletions.has(id!))) {
    try {
      const outcomes = await storage.enqueue(jobs, options);
      return outcomes.map((outcome, i) => (outcome.id === jobs[i]!.id && isNew.has(outcome.id) ? { ...outcome, created: true } : outcome));
    } catch (error) {
      // A full disk or a lost lease rejects this attempt, but says nothing about the earlier one.
      if (!(error instanceof OrchdError) || error.code === 'invalid_argument') throw error;
      rejection = error;
    }
  }
  const stored = await findStored(storage, jobs).catch((error: unknown) => {
    throw unknownOutcome(newIds, rejection ?? error);
  });
  const wasStored = stored.some((outcome) => outcome !== null && isNew.has(outcome.id));
  if (wasStored && stored.every((outcome) => outcome !== null)) return stored;
  if (rejection !== undefined && !wasStored && (isNew.size > 0 || stored.includes(null))) throw rejection;
  throw unknownOutcome(newIds, rejection ?? 'the response was lost, and the jobs may have been deleted since');
}

/** Returns the outcome of each job that is stored or is known to have been deleted, and null for the others. */
async function findStored(storage: ServableStorage, jobs: readonly NewJob[]): Promise<(EnqueueOutcome | null)[]> {
  // A job that is still being written is not visible, and this read waits for that write.
  await storage.get(jobs[0]!.id!);
  return Promise.all(
    jobs.map(async (job) => {
      const { id = '', queue, type } = job;
      const stored = await storage.get(id);
      if (stored === null ? !storage.deletions?.has(id) : stored.type !== type) return null;
      const state = stored?.state ?? (job.delayMs || job.runAt || job.forChildren ? 'delayed' : 'ready');
      return { id, queue, type, state, created: true };
    }),
  );
}

/** Creates the error for an enqueue that may or may not have been stored. It lists the ids with which the caller can find out. */
export function unknownOutcome(newIds: readonly string[], cause: unknown): OrchdError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  const others = newIds.length > 10 ? ` and ${newIds.length - 10} more` : '';
  const ids = newIds.length === 0 ? '' : `. Its jobs have the ids ${newIds.slice(0, 10).join(', ')}${others}`;
  return new OrchdError('outcome_unknown', `the call may or may not have been executed: ${reason}${ids}`, { cause });
}

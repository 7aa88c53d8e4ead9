// An operator's request to stop or move a job's wait. It is stored, because a job can also be delivered early for other reasons (ADR 0026).
import { hasCode, LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { newJobId, WAIT_CHANGE_SIGNAL } from '@orchd/storage/internal';
import { parseStored } from '../job/job.js';
import { savedValues, readSignals } from './saved-values.js';
import { readStep, type SuspendedState } from './step-format.js';

/** If the storage cannot take the signal, the request is a shared record of this kind. */
const RECORD_KIND = 'wait-change';
/** How long such a record outlasts the new deadline. The job can still be in a paused queue by then. */
const RECORD_TTL_MS = 30 * 86_400_000;
/** The adapter or its schema has no signals, the token may not send one, or the job has too many. */
const NO_SIGNAL = ['invalid_argument', 'forbidden', 'conflict'] as const;

/** The job still exists, but its state or its group does not allow the move. */
const REJECTED = ['already_finished', 'not_finished', 'conflict'] as const;

interface WaitChange {
  readonly id: string;
  /** The ids of the saved waits. */
  readonly waits: readonly string[];
  /** The new deadline, in epoch milliseconds. */
  readonly until: number;
}

/** Identifies a wait in a request. A step waits under the same key before each of its attempts, so its waits also have an epoch. */
export function waitId(key: string, { epoch }: SuspendedState): string {
  return key.startsWith('attempts') ? `${key}@${epoch}` : key;
}

/** Resolves with the ids of the waits of one kind that a delayed job was released for, if they have a deadline. */
export async function currentWaits(storage: StorageAdapter, job: JobRecord, prefix: string = job.waitsFor ?? 'sleep'): Promise<string[]> {
  if (job.state !== 'delayed' || job.waitsFor === 'group' || job.releases === 0 || !storage.capabilities.steps) return [];
  const keys: string[] = [];
  for await (const page of savedValues(storage, job.id, { of: 'steps', prefix })) {
    for (const { name, text } of page) {
      const { until, epoch } = Object(parseStored(readStep(name, text ?? '').json)) as SuspendedState;
      // Versions before 0.5.0 saved no epoch, so each of their waits counts that had not expired at the last delivery.
      if (until !== undefined && (epoch === undefined ? until > job.startedAt! : epoch === job.epoch)) keys.push(waitId(name, { epoch }));
    }
  }
  return keys;
}

/** Resolves with null if a remote client's token may not read the job. The service then changes the wait for that client. */
export function getIfAllowed(storage: StorageAdapter, id: string): Promise<JobRecord | null> {
  return storage.get(id).catch((error: unknown) => {
    if (hasCode(error, 'forbidden')) return null;
    throw error;
  });
}

/**
 * Gives the job's current wait a new deadline, which is 0 for "run now".
 *
 * @param move is the storage call that moves the job. If the storage rejects it, the wait keeps its deadline.
 */
export async function changeWait<T>(storage: StorageAdapter, job: JobRecord | null, until: number, move: () => Promise<T>): Promise<T> {
  const waits = job === null ? [] : await currentWaits(storage, job);
  if (job !== null && job.waitsFor === undefined && waits.length === 0) waits.push(...(await currentWaits(storage, job, 'attempts')));
  if (job === null || waits.length === 0) return move();
  const id = newJobId();
  const text = JSON.stringify({ id, waits, until } satisfies WaitChange);
  const ttlMs = Math.min(Math.max(0, Math.ceil(until - job.startedAt!)) + RECORD_TTL_MS, LIMITS.durationMs);
  const record = (name: string, text: string): Promise<boolean> =>
    storage.changeRecord({ kind: RECORD_KIND, name, text, ttlMs, durable: true });
  try {
    await storage.signal(job.id, WAIT_CHANGE_SIGNAL, text);
  } catch (error) {
    if (!NO_SIGNAL.some((code) => hasCode(error, code))) throw error;
    await record(recordName(job), text);
  }
  try {
    return await move();
  } catch (error) {
    // The job may have been cancelled in the meantime, and then takes no more signals.
    if (REJECTED.some((code) => hasCode(error, code)))
      await record(`${recordName(job)} ${id}`, JSON.stringify({ revokes: id })).catch(() => undefined);
    throw error;
  }
}

/** Resolves with the deadline that an operator has last given to the wait, or with undefined if there is none. */
export async function changedDeadline(storage: StorageAdapter, job: JobRecord, key: string): Promise<number | undefined> {
  const [signals, records] = await Promise.all([
    storage.capabilities.signals ? readSignals(storage, job.id, { name: WAIT_CHANGE_SIGNAL, limit: LIMITS.signals }) : [],
    storage.listRecords(RECORD_KIND, { prefix: recordName(job) }),
  ]);
  const changes = [...signals, ...records].map(({ text }) => Object(parseStored(text)) as Partial<WaitChange & { revokes: string }>);
  const revoked = new Set(changes.flatMap(({ revokes }) => revokes ?? []));
  return changes.findLast(
    ({ id, waits, until }) => !revoked.has(id!) && Array.isArray(waits) && waits.includes(key) && Number.isFinite(until),
  )?.until;
}

function recordName({ id, createdAt }: JobRecord): string {
  return `${id} ${createdAt}`;
}

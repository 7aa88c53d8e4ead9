// An operator's request to stop or move a job's wait. It is stored, because a job can also be delivered early for other reasons (ADR 0026).
import { hasCode, LIMITS, type JobRecord, type StorageAdapter, type WaitReason } from '@orchd/storage/core';
import { newJobId, WAIT_CHANGE_SIGNAL } from '@orchd/storage/internal';
import { parseStored } from '../../job/job.js';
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

/** The kinds of waits that a job can be in, by its `waitsFor`. */
const KINDS: Record<WaitReason | 'sleep', readonly string[]> = {
  children: ['children', 'signal', 'sleep'],
  signal: ['signal', 'sleep'],
  sleep: ['sleep'],
  group: [],
};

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

/** What a delayed job was released for. */
interface CurrentWaits {
  /** The ids of the waits that an operator can change. Of several concurrent waits, that is the one with the earliest deadline. */
  readonly ids: string[];
  /** The ids of the concurrent waits next to it, with their saved deadlines. */
  readonly others: Map<string, number>;
  /** Whether a wait has started next to a step or another wait. */
  hasOpen?: boolean;
  /** When the first step in a backoff is due. */
  backoffAt?: number;
}

export async function currentWaits(storage: StorageAdapter, job: JobRecord, kinds = KINDS[job.waitsFor ?? 'sleep']): Promise<CurrentWaits> {
  const waits: CurrentWaits = { ids: [], others: new Map() };
  if (job.state !== 'delayed' || job.releases === 0 || !storage.capabilities.steps) return waits;
  for (const prefix of kinds) {
    let isAlone = false;
    for await (const page of savedValues(storage, job.id, { of: 'steps', prefix })) {
      for (const { name, text } of page) {
        const { until, epoch, isOpen, hasLost, turn } = Object(parseStored(readStep(name, text ?? '').json)) as SuspendedState;
        waits.hasOpen ??= isOpen;
        isAlone ||= epoch === job.epoch && !isOpen;
        if (until === undefined) continue;
        // Versions before 0.5.0 saved no epoch, so each of their waits counts that had not expired at the last delivery.
        const isCurrent = epoch === undefined ? !isOpen && !turn && prefix === kinds[0] && until > job.startedAt! : epoch === job.epoch;
        if (isCurrent) waits.ids.push(waitId(name, { epoch }));
        if (prefix === 'attempts' && until > job.startedAt!) waits.backoffAt = Math.min(until, waits.backoffAt ?? until);
        else if (!isCurrent && isOpen && !hasLost && until > job.startedAt!) waits.others.set(name, until);
      }
    }
    if (isAlone) return { ids: waits.ids, others: new Map() };
  }
  return waits;
}

/** Resolves with the id of the backoff that a delayed job was released for, if there is one. */
export async function currentBackoffs(storage: StorageAdapter, job: JobRecord): Promise<string[]> {
  return job.waitsFor === 'group' ? [] : (await currentWaits(storage, job, ['attempts'])).ids;
}

/** Resolves with null if a remote client's token may not read the job. The service then changes the wait for that client. */
export function getIfAllowed(storage: StorageAdapter, id: string): Promise<JobRecord | null> {
  return storage.get(id).catch((error: unknown) => {
    if (hasCode(error, 'forbidden')) return null;
    throw error;
  });
}

/**
 * Gives the job's current wait a new deadline, which is 0 for "run now". That stops the backoff of a step in preference to a wait.
 *
 * @param move is the storage call that moves the job to `runAt`, which is earlier than `until` if a concurrent wait expires first. If the
 * storage rejects it, the wait keeps its deadline.
 */
export async function changeWait<T>(
  storage: StorageAdapter,
  job: JobRecord | null,
  until: number,
  move: (runAt: number) => Promise<T>,
): Promise<T> {
  if (job === null) return move(until);
  const { ids: waits, others, hasOpen } = await currentWaits(storage, job);
  // A step can be in its backoff next to the waits.
  const backoffs = job.waitsFor !== 'group' && (waits.length === 0 || hasOpen) ? await currentWaits(storage, job, ['attempts']) : undefined;
  const runAt = Math.min(until, ...others.values(), (waits.length > 0 ? backoffs?.backoffAt : undefined) ?? until);
  const ids = backoffs?.ids.length && (waits.length === 0 || until === 0) ? backoffs.ids : waits;
  return changeWaits(storage, job, ids, until, () => move(ids.length === 0 ? until : runAt));
}

/** Like {@link changeWait}, for the waits with these ids. The job's next delivery applies the change. */
export async function changeWaits<T>(
  storage: StorageAdapter,
  job: JobRecord,
  waits: readonly string[],
  until: number,
  move: () => Promise<T>,
): Promise<T> {
  if (waits.length === 0) return move();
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

/** Returns the deadline that an operator has last given to the wait with this id, or undefined if there is none. */
export type ChangedDeadlines = (id: string) => number | undefined;

export async function changedDeadlines(storage: StorageAdapter, job: JobRecord): Promise<ChangedDeadlines> {
  const [signals, records] = await Promise.all([
    storage.capabilities.signals ? readSignals(storage, job.id, { name: WAIT_CHANGE_SIGNAL, limit: LIMITS.signals }) : [],
    storage.listRecords(RECORD_KIND, { prefix: recordName(job) }),
  ]);
  const changes = [...signals, ...records].map(({ text }) => Object(parseStored(text)) as Partial<WaitChange & { revokes: string }>);
  const revoked = new Set(changes.flatMap(({ revokes }) => revokes ?? []));
  const valid = changes.filter(({ id, waits, until }) => !revoked.has(id!) && Array.isArray(waits) && Number.isFinite(until));
  return (id) => valid.findLast(({ waits }) => waits!.includes(id))?.until;
}

function recordName({ id, createdAt }: JobRecord): string {
  return `${id} ${createdAt}`;
}

import { OrchdError, type CheckedJob } from '../contract/index.js';
import type { JobEntry } from './job-entry.js';
import { isFinal } from './transitions.js';
import { matchesFingerprint } from '../shared-rules/fingerprint.js';

/**
 * The ids, dedupe keys and unique keys in use. They are reserved before the job is durable, so that two concurrent equal requests create one job (R11,
 * R14). They are released when the job is rejected or deleted.
 */
export class IdempotencyIndex {
  /** The jobs that are being written. Generated ids are left out, because no other request can use them. */
  readonly #pending = new Map<string, JobEntry>();
  readonly #keys = new Map<string, JobEntry>();
  /** The last holder of each unique key. A lookup checks that it still holds the key, so claims and settles need not update this map. */
  readonly #unique = new Map<string, JobEntry>();

  constructor(private readonly findStored: (id: string) => JobEntry | undefined) {}

  byId(id: string): JobEntry | undefined {
    return this.findStored(id) ?? this.#pending.get(id);
  }

  byKey(dedupeKey: string | null): JobEntry | undefined {
    return dedupeKey === null ? undefined : this.#keys.get(dedupeKey);
  }

  /** Returns the job that holds a unique key (R24). */
  holderOf(type: string, key: string): JobEntry | undefined {
    const entry = this.#unique.get(scoped(type, key));
    return entry !== undefined && holdsUniqueKey(entry) ? entry : undefined;
  }

  /** Returns the job of an earlier, equal request. Throws `conflict` if a different request used the id or key (R12). */
  duplicateOf(job: CheckedJob): JobEntry | undefined {
    const byId = job.hasNewId ? undefined : this.byId(job.id);
    const byKey = this.byKey(job.dedupeKey);
    const duplicate = byId ?? byKey;
    if (duplicate === undefined) return undefined;
    const fingerprint = duplicate.keys?.fingerprint ?? null;
    const isEqual = matchesFingerprint(fingerprint, job.fingerprint) && (byKey ?? duplicate) === duplicate;
    if (isEqual) return duplicate;
    const what = byId === undefined ? `dedupe key ${JSON.stringify(job.dedupeKey)}` : `id ${job.id}`;
    throw new OrchdError('conflict', `a job with ${what} already exists and was created by a different request`);
  }

  reserve(entry: JobEntry, hasNewId: boolean): void {
    if (!hasNewId) this.#pending.set(entry.id, entry);
    this.addKeys(entry);
  }

  /** Call this once the job is stored. */
  confirm(entry: JobEntry): void {
    if (this.#pending.size > 0) this.#pending.delete(entry.id);
  }

  /** Call this when the job was rejected or deleted. */
  release(entry: JobEntry): void {
    this.confirm(entry);
    const key = entry.keys?.dedupeKey;
    if (key != null && this.#keys.get(key) === entry) this.#keys.delete(key);
    this.removeUniqueKey(entry);
  }

  removeUniqueKey(entry: JobEntry): void {
    const unique = entry.keys?.unique;
    if (unique === undefined) return;
    const key = scoped(entry.type, unique.key);
    if (this.#unique.get(key) === entry) this.#unique.delete(key);
  }

  addKeys(entry: JobEntry): void {
    const key = entry.keys?.dedupeKey;
    if (key != null) this.#keys.set(key, entry);
    if (holdsUniqueKey(entry)) this.#unique.set(scoped(entry.type, entry.keys!.unique!.key), entry);
  }
}

export function holdsUniqueKey(entry: JobEntry): boolean {
  const unique = entry.keys?.unique;
  return unique !== undefined && !isFinal(entry.state) && (unique.until === 'finished' || !entry.hasStarted);
}

/** A type cannot contain a space, so the result is unambiguous. */
function scoped(type: string, key: string): string {
  return `${type} ${key}`;
}

/** Looked up once, because accessing a global in Jest costs as much as a hundred iterations of the loop. */
const { imul } = Math;

/**
 * Returns a 53-bit digest of the arguments of a settle, which is stored instead of them (R4). It is FNV-1a in two 32-bit halves that are
 * mixed at the end. It only has to detect a worker's mistake, not an attack, because both calls come from the lease holder.
 */
export function argumentDigest(text: string | null): number {
  if (text === null) return 0;
  let low = 0x811c9dc5;
  let high = 0x9747b28c;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    low = imul(low ^ unit, 0x01000193);
    high = imul(high ^ unit, 0x5bd1e995) ^ (high >>> 13);
  }
  low = imul(low ^ (low >>> 16), 0x85ebca6b);
  high = imul(high ^ (high >>> 15), 0xc2b2ae35);
  return 1 + ((high >>> 12) * 2 ** 32 + ((low ^ (low >>> 13)) >>> 0));
}

import { createHash } from 'node:crypto';
import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { isReserved, refusalStreak, RESERVED, wasRetriedSince } from '../../workflow/saved/reserved.js';
import { firstSaved, savedValues } from '../../workflow/saved/saved-values.js';
import { POLICY } from '../policy.js';

/** Limits the memory that jobs which went on in another process can take. */
const MAX_UNSAVED = 10_000;

/**
 * Counts how often in a row each job has been rate limited, so that a job that is refused for ever cannot keep its queue paused. The count is
 * saved with the job, together with a digest of the job's last error and saved values. A failure, a step or a wait changes that digest, in
 * whichever process it happens, and so restarts the count. A claim that is released before it runs changes nothing.
 */
export class Refusals {
  /** The streaks by job id, if the storage cannot save values. */
  readonly #unsaved = new Map<string, string>();

  constructor(private readonly storage: StorageAdapter) {}

  /** Records a refusal while the job is still leased, and resolves with how long it must wait after the pause. It never rejects. */
  async add(job: JobRecord, pauseMs: number): Promise<number> {
    const { afterRefusals, capMs } = POLICY.rateLimit;
    const excess = (await this.#count(job).catch(() => 1)) - afterRefusals;
    return excess < 0 ? 0 : Math.min(pauseMs * 2 ** excess, capMs);
  }

  /** Call this before the release of a snooze, which leaves no other trace. It never rejects. */
  async clear(job: JobRecord): Promise<void> {
    this.#unsaved.delete(job.id);
    if (!this.storage.capabilities.steps) return;
    try {
      if ((await firstSaved(this.storage, job.id, { of: 'steps', prefix: RESERVED.refusals }))?.text) await this.#write(job, '');
    } catch {
      // The release that follows reports a lost lease or an outage.
    }
  }

  async #count(job: JobRecord): Promise<number> {
    const hash = createHash('sha1').update(`${job.createdAt} ${job.attempts} ${job.error?.at}`);
    let streak = this.#unsaved.get(job.id);
    for await (const values of this.storage.capabilities.steps ? savedValues(this.storage, job.id, { of: 'steps' }) : []) {
      streak ??= values.find(({ name }) => name === RESERVED.refusals)?.text ?? undefined;
      for (const { name, text } of values) if (!isReserved(name) || name === RESERVED.retried) hash.update(`\n${name}\n${text}`);
    }
    const digest = hash.digest('base64url');
    const earlier = refusalStreak.read(streak);
    // The streak has no epoch to compare with the mark of a retry, so that mark is part of the digest.
    const count = earlier.digest === digest && !wasRetriedSince(earlier, job, undefined) ? earlier.count + 1 : 1;
    await this.#write(job, refusalStreak.text(count, job, digest));
    return count;
  }

  async #write(job: JobRecord, streak: string): Promise<void> {
    if (this.storage.capabilities.steps) return this.storage.save(job, RESERVED.refusals, streak);
    this.#unsaved.delete(job.id);
    if (this.#unsaved.size === MAX_UNSAVED) this.#unsaved.delete(this.#unsaved.keys().next().value!);
    this.#unsaved.set(job.id, streak);
  }
}

import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { parseStored } from '../job/job.js';
import { idPrefix } from '../saved/child-ids.js';
import { readNoRetry, type NoRetry } from '../saved/no-retry.js';
import { savedValues } from '../saved/saved-values.js';
import { readStep, type Phased } from '../saved/step-format.js';

/** Looks up the ancestors of a page of jobs, and reads each of them only once. */
export class Ancestry {
  readonly #parents = new Map<string, Promise<JobRecord | null>>();
  readonly #facts = new Map<string, Promise<NoRetry[]>>();

  constructor(private readonly storage: StorageAdapter) {}

  /** Resolves with null if the job is not a child, or if its parent has been deleted. */
  async parentOf({ parent: id, createdAt }: JobRecord): Promise<JobRecord | null> {
    if (id === undefined) return null;
    if (!this.#parents.has(id)) this.#parents.set(id, this.storage.get(id));
    const parent = await this.#parents.get(id)!;
    // An unrelated job may have reused the id of a deleted parent.
    return parent?.children && parent.createdAt <= createdAt ? parent : null;
  }

  /** Whether the `onCancel` of an ancestor has enqueued the job, and has not finished. */
  async servesCleanUp(job: JobRecord, seen = new Set<string>()): Promise<boolean> {
    const parent = await this.parentOf(job);
    if (parent === null || seen.has(parent.id)) return false;
    const prefixes = parent.cleanUp === 'started' ? await cleanUpPrefixes(this.storage, parent) : [];
    return prefixes.some((prefix) => job.id.startsWith(prefix)) || this.servesCleanUp(parent, seen.add(job.id));
  }

  /** Resolves with the reason why a retry of a dead or cancelled job would repeat work that was started over or undone (rule W4). */
  async whyNotRetry(job: JobRecord): Promise<NoRetry | null> {
    // This retry only continues the clean-up, which is needed whatever the ancestors have done.
    if (job.state === 'dead' && job.cleanUp) return null;
    const facts: NoRetry[] = [];
    const seen = new Set<string>();
    for (let member: JobRecord | null = job; member !== null && !seen.has(member.id);) {
      seen.add(member.id);
      const parent: JobRecord | null = await this.parentOf(member);
      if (member.state === 'cancelled' && member.cleanUp) facts.push({ reason: member === job ? 'cleaned_up' : 'parent_acted' });
      if (!this.#facts.has(member.id)) this.#facts.set(member.id, readNoRetry(this.storage, member, parent));
      facts.push(...(await this.#facts.get(member.id)!));
      member = parent;
    }
    return facts.find(({ reason }) => reason === 'started_over') ?? facts[0] ?? null;
  }
}

/** Resolves with the prefixes of the ids of the children that the job's `onCancel` has enqueued. */
export async function cleanUpPrefixes(storage: StorageAdapter, job: JobRecord): Promise<string[]> {
  const prefixes: string[] = [];
  for await (const page of savedValues(storage, job.id, { of: 'steps', prefix: 'children' })) {
    const calls = page.map(({ name, text }) => readStep(name, text ?? ''));
    for (const { name, json } of calls) if ((parseStored(json) as Phased).inCleanUp) prefixes.push(idPrefix(job, name));
  }
  return prefixes;
}

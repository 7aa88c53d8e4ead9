import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { parseStored } from '../job/job.js';
import { idPrefix } from './child-ids.js';
import { savedValues } from './saved-values.js';
import { readStep, type Phased } from './step-format.js';

/** Resolves with the prefixes of the ids of the children that the job's `onCancel` has enqueued. */
export async function cleanUpPrefixes(storage: StorageAdapter, job: JobRecord): Promise<string[]> {
  const prefixes: string[] = [];
  for await (const page of savedValues(storage, job.id, { of: 'steps', prefix: 'children' })) {
    const calls = page.map(({ name, text }) => readStep(name, text ?? ''));
    for (const { name, json } of calls) if ((parseStored(json) as Phased).inCleanUp) prefixes.push(idPrefix(job, name));
  }
  return prefixes;
}

import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { isUndecryptable } from '@orchd/storage/internal';
import { parseStored } from '../../job/job.js';
import { idPrefix } from './child-ids.js';
import { ACTED_ON_ALL } from './no-retry.js';
import { firstSaved, savedValues } from './saved-values.js';
import { readStep, type Phased } from './step-format.js';

/** Resolves with the prefixes of the ids of the children that the job's `onCancel` has enqueued. */
export async function cleanUpPrefixes(storage: StorageAdapter, job: JobRecord): Promise<string[]> {
  const prefixes: string[] = [];
  try {
    for await (const page of savedValues(storage, job.id, { of: 'steps', prefix: 'children' })) {
      const calls = page.map(({ name, text }) => readStep(name, text ?? ''));
      for (const { name, json } of calls) if ((parseStored(json) as Phased).inCleanUp) prefixes.push(idPrefix(job, name));
    }
  } catch (error) {
    // A clean-up that has not run yet has no children, so a cancellation does not need the key.
    if (!isUndecryptable(error) || (await firstSaved(storage, job.id, { of: 'steps', prefix: ACTED_ON_ALL, brief: true }))) throw error;
  }
  return prefixes;
}

import { InvalidArgumentError, JOB_STATES, LIMITS, QUEUE_PATTERN, type JobState, type StorageAdapter } from '@orchd/storage/core';
import { describePattern } from '@orchd/storage/internal';
import { checkChoices } from './job-filter.js';

/** Resolves with the counts for `QueueService.counts`. */
export async function countQueue<S extends JobState>(
  storage: StorageAdapter,
  queue: string,
  states: readonly S[],
): Promise<Record<S, number>> {
  if (typeof queue !== 'string')
    throw new InvalidArgumentError(
      'queue',
      "must be the name of a queue, as in counts('default'). For the totals of all queues, call stats()",
    );
  if (!QUEUE_PATTERN.test(queue)) throw new InvalidArgumentError('queue', `must be ${describePattern(QUEUE_PATTERN.source)}`);
  checkChoices('states', states, JOB_STATES);
  const counts = {} as Record<S, number>;
  if (states.every((state) => state === 'ready' || state === 'active')) {
    const busy = (await storage.queues(queue)).find((entry) => entry.queue === queue);
    for (const state of states) counts[state] = busy?.[state as 'ready' | 'active'] ?? 0;
    return counts;
  }
  const { queues, partial } = await storage.queueStates(queue);
  const known = queues.find((entry) => entry.queue === queue)?.counts;
  for (const state of states) counts[state] = partial.includes(state) ? await countByScan(storage, queue, state) : (known?.[state] ?? 0);
  return counts;
}

async function countByScan(storage: StorageAdapter, queue: string, state: JobState): Promise<number> {
  let count = 0;
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await storage.list({ queue, state, cursor, limit: LIMITS.list, brief: true });
    count += page.jobs.length;
    cursor = page.nextCursor;
  }
  return count;
}

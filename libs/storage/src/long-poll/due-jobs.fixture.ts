import { setTimeout } from 'node:timers/promises';
import type { StorageAdapter } from '../contract/index.js';

/** Resolves with the type of the job that a worker receives when an urgent job has come due behind several batches of another queue. */
export async function claimBehindDueJobs(adapter: StorageAdapter): Promise<string | undefined> {
  const job = { queue: 'work', type: 'ordinary', payload: '{}' };
  await adapter.enqueue([job, ...Array.from({ length: 450 }, () => ({ ...job, queue: 'bulk', delayMs: 1 }))]);
  const [urgent] = await adapter.enqueue([{ ...job, type: 'urgent', priority: 9, delayMs: 2 }]);
  const { runAt } = (await adapter.get(urgent!.id))!;
  while ((await adapter.wallTime()) <= runAt + 1) await setTimeout(1);
  return (await adapter.claim({ queue: 'work', limit: 1, owner: 'test', leaseMs: 60_000, waitMs: 60_000 }))[0]?.type;
}

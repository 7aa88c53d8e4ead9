import { appendFileSync } from 'node:fs';

export const type = 'soak';
// A thread counts toward the memory and the CPU time that are measured for the service.
export const options = { runIn: 'thread', maxAttempts: 3, backoff: { baseMs: 200, capMs: 1000 } };

/** Records each run outside the storage, so that the record survives pruning. The first `failures` attempts fail. */
export function handle({ id, attempts, payload }) {
  appendFileSync(payload.runsFile, `${id} ${attempts}\n`);
  if (attempts < payload.failures) throw new Error('planned failure');
  return { id };
}

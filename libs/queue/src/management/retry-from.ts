// The operator's side of a retry from a step. Only a worker can change saved values, so this stores a request for the next delivery.
import { jobIsEmptied, OrchdError, InvalidArgumentError, type StorageAdapter } from '@orchd/storage/core';
import { requireCapability } from '@orchd/storage/internal';
import { readFailure } from '../workflow/saved/final-failure.js';
import { readNoRetry } from '../workflow/saved/no-retry.js';
import { planRetry, readCalls, readLastRetry, sendRetryRequest, type PlannedRetry } from '../workflow/saved/retry-from.js';

/** Resolves with the request that `retryFrom` would store, and changes nothing. */
export async function prepareRetry(storage: StorageAdapter, id: string, from: unknown): Promise<{ epoch: number; plan: PlannedRetry }> {
  if (typeof from !== 'string' || from === '') throw new InvalidArgumentError('from', 'must be the name of a step');
  const job = await storage.get(id);
  if (job === null) throw new OrchdError('not_found', `there is no job ${id}`);
  if (job.state !== 'dead' && !job.cleanUp) throw new OrchdError('not_dead', `job ${id} is ${job.state}, not dead`);
  if (job.emptied) throw jobIsEmptied(id);
  if (job.state !== 'dead')
    throw new OrchdError('conflict', `job ${id} cannot be retried from a step, because it has a clean-up and is ${job.state}, not dead`);
  requireCapability(storage.capabilities, 'steps', 'from');
  requireCapability(storage.capabilities, 'signals', 'from');
  const copy = (await readNoRetry(storage, job, null)).find(({ reason }) => reason === 'started_over')?.copy;
  // A copy repeats the handler's work, but does not replace the clean-up.
  if (copy && !job.cleanUp)
    throw new OrchdError('conflict', `job ${id} cannot be retried from a step, because it was started over as ${copy}`);
  const work = { calls: await readCalls(storage, id), hasFailure: (await readFailure(storage, id)) !== undefined };
  const plan = planRetry(job, work, from);
  if (plan instanceof OrchdError) throw plan;
  return { epoch: job.epoch, plan };
}

/**
 * The plan is stored only after `redrive` has succeeded, so a call that fails or loses a race cannot change what another retry does. The
 * announcement makes the worker wait for the plan.
 */
export async function retryFrom<T>(storage: StorageAdapter, id: string, from: unknown, redrive: () => Promise<T>): Promise<T> {
  const { epoch, plan: planned } = await prepareRetry(storage, id, from);
  const plan = { from: planned.from, names: planned.names, lastOrder: planned.lastOrder };
  await sendRetryRequest(storage, id, { epoch });
  const job = await redrive();
  let cause: unknown;
  try {
    // If the job has run and died again since it was read, the plan is out of date.
    if ((await readLastRetry(storage, id))?.epoch === epoch && (await sendRetryRequest(storage, id, { epoch, plan }))) return job;
  } catch (error) {
    cause = error;
  }
  // Any other code would promise that nothing has changed.
  throw new OrchdError('outcome_unknown', `job ${id} was retried, but may have kept all of its steps. Check its timeline`, { cause });
}

import type { QueueService } from '@orchd/queue';
import { OrchdError, type JobState } from '@orchd/storage/core';
import type { JobConditionsQueryDto } from './query.dto.js';

/** Describes the 409 of {@link assertAsSeen} in the OpenAPI document. */
export const CHANGED = '`conflict`: the job does not match `state` or `epoch`.';

export function statesOf({ state }: JobConditionsQueryDto): JobState[] | undefined {
  return state?.split(',') as JobState[] | undefined;
}

/** Rejects with `conflict` if the job differs from what the caller saw. A missing job is left to the change, which reports it. */
export async function assertAsSeen(queue: QueueService, id: string, seen: JobConditionsQueryDto): Promise<void> {
  const states = statesOf(seen);
  const job = states === undefined && seen.epoch === undefined ? null : await queue.getWithPlaceholders(id);
  if (job === null) return;
  if (states && !states.includes(job.state)) throw new OrchdError('conflict', `job ${id} is now ${job.state}, not ${states.join(' or ')}`);
  if (seen.epoch !== undefined && seen.epoch !== job.epoch) throw new OrchdError('conflict', `job ${id} has run again in the meantime`);
}

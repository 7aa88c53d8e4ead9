import type { BulkStepDto, JobDto } from '../jobs/job.dto.js';

/** What keeps an action from taking effect at once. */
export class Delays {
  /** How many of the cancelled jobs were running. They have only been asked to stop. */
  running = 0;
  /** The paused queues of the jobs that were retried or made ready. */
  readonly pausedQueues = new Set<string>();

  addStep({ running = 0, paused_queues: queues = [] }: Pick<BulkStepDto, 'running' | 'paused_queues'>): this {
    this.running += running;
    for (const queue of queues) this.pausedQueues.add(queue);
    return this;
  }

  /** @param job the response to an action on one job */
  addJob(job: Pick<JobDto, 'queue' | 'queue_paused' | 'state' | 'cancel_requested'>): this {
    if (job.state === 'active' && job.cancel_requested) this.running++;
    if (job.queue_paused) this.pausedQueues.add(job.queue);
    return this;
  }
}

const MAX_LISTED_QUEUES = 5;

/** Returns a sentence about the paused queues of some jobs, or an empty string if there are none. */
export function pausedNote(pausedQueues: Iterable<string>, total: number): string {
  const queues = [...pausedQueues];
  if (queues.length === 0) return '';
  if (queues.length === 1) return `${queues[0]} is paused, so ${total === 1 ? 'the job' : 'its jobs'} will wait until it is resumed.`;
  const names = queues.length > MAX_LISTED_QUEUES ? `${queues.length} queues` : new Intl.ListFormat('en').format(queues);
  return `${names} are paused, so their jobs will wait until they are resumed.`;
}

/**
 * Reports what an action has done, without a final period.
 *
 * @param pastTense describes the action if it has taken effect, such as "Cancelled"
 * @param jobs formats a number of jobs, such as "20 jobs"
 */
export function outcomeText(
  { verb, pastTense }: { readonly verb: string; readonly pastTense: string },
  changed: number,
  { running, pausedQueues }: Delays,
  jobs: (count: number) => string,
): string {
  if (verb === 'run' && pausedQueues.size > 0) return `Made ${jobs(changed)} ready`;
  if (running === 0) return `${pastTense} ${jobs(changed)}`;
  if (running === changed) return `Asked ${jobs(running)} to stop`;
  return `${pastTense} ${jobs(changed - running)}, and asked ${jobs(running)} to stop`;
}

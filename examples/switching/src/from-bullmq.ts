// Copy this file into your application. docs/getting-started/from-bullmq.md explains when to run it.
import type { JobsOptions, Queue } from 'bullmq';
import type { JobRequest, QueueService } from 'orchd';

const BATCH_SIZE = 1000;
/** BullMQ stores a delayed job with its run time multiplied by this number. */
const SCORES_PER_MS = 4096;

interface Mapping {
  /** The guide's `toId`. */
  readonly toId: (queueName: string, id: string) => string;
  /** Translates a job or a scheduler's template. It cannot use `unique` or `debounce`, because a moved job has an id. */
  readonly toRequest: (name: string, data: unknown, options: JobsOptions) => Pick<JobRequest, 'type' | 'payload' | 'queue' | 'priority'>;
}

/** Copies the unfinished jobs and the schedulers of one queue. It changes nothing in BullMQ, and is safe to repeat until workers start. */
export async function moveFromBullMQ(old: Queue<unknown>, queue: QueueService, mapping: Mapping): Promise<void> {
  if ((await old.getWaitingChildrenCount()) > 0) throw new Error(`${old.name} has unfinished flows, which must finish before the switch`);
  const replacedJobs = await moveSchedulers(old, queue, mapping);
  const redis = await old.getBackend().client;
  for (const state of ['active', 'waiting', 'prioritized', 'delayed'] as const) {
    const count = await old.getJobCountByTypes(state);
    for (let start = 0; start < count; start += BATCH_SIZE) {
      const requests: JobRequest[] = [];
      for (const job of await old.getJobs(state, start, Math.min(start + BATCH_SIZE, count) - 1, true)) {
        if (replacedJobs.has(job.id!)) continue;
        // `job.timestamp + job.delay` is too early after a retry or `changeDelay`.
        const score = state === 'delayed' ? await redis.zscore(old.toKey('delayed'), job.id!) : null;
        const runAt = score === null ? undefined : Math.floor(Number(score) / SCORES_PER_MS);
        requests.push({ ...mapping.toRequest(job.name, job.data, job.opts), id: mapping.toId(old.name, job.id!), runAt });
      }
      if (requests.length > 0) await queue.enqueueMany(requests);
    }
  }
}

/** BullMQ already holds a job for each scheduler's next run. Resolves with the ids of the jobs that the new schedules replace. */
async function moveSchedulers(old: Queue<unknown>, queue: QueueService, { toId, toRequest }: Mapping): Promise<Set<string>> {
  const replacedJobs = new Set<string>();
  for (const { key, name, template, pattern, tz, every, next = 0, endDate, limit, iterationCount = 1 } of await old.getJobSchedulers()) {
    // A new schedule does not make up earlier runs, so a run that is already due moves as an ordinary job.
    const isDue = next <= Date.now();
    const startAt = isDue ? next + (every ?? 1) : next;
    const maxRuns = limit === undefined ? undefined : limit - iterationCount + (isDue ? 0 : 1);
    if ((maxRuns ?? 1) < 1 || startAt > (endDate ?? Infinity)) continue;
    const timing = pattern ? { cron: pattern, timeZone: tz ?? Intl.DateTimeFormat().resolvedOptions().timeZone } : { everyMs: every! };
    const request = toRequest(name, template?.data ?? {}, template?.opts ?? {});
    await queue.schedules.put(toId(old.name, key), { ...request, ...timing, startAt, endAt: endDate, maxRuns, overlap: 'skip' });
    if (!isDue) replacedJobs.add(`repeat:${key}:${next}`);
  }
  return replacedJobs;
}

// Copy this file into your application. docs/getting-started/from-bullmq.md explains when to run it. It works with BullMQ 5 and 6.
import type { Job, JobsOptions, Queue, RepeatOptions } from 'bullmq';
import type { JobRequest, QueueService } from 'orchd';

const BATCH_SIZE = 1000;
/** BullMQ stores a delayed job with its run time multiplied by this number. */
const SCORES_PER_MS = 4096;

type JobOptionName = 'queue' | 'priority' | 'maxAttempts' | 'backoff' | 'timeoutMs' | 'removeOnDone' | 'removeOnDead' | 'group' | 'meta';

interface Mapping {
  /** The guide's `toId`. */
  readonly toId: (queueName: string, id: string) => string;
  /** Translates a job or a scheduler's template. It cannot use `unique` or `debounce`, because a moved job has an id. */
  readonly toRequest: (name: string, data: unknown, options: JobsOptions) => Pick<JobRequest, 'type' | 'payload' | JobOptionName>;
}

interface OldJob {
  readonly job: Job<unknown>;
  /** Only a delayed job has a run time. */
  readonly runAt: number | undefined;
}

interface RedisReader {
  lrange(key: string, start: number, end: number): Promise<string[]>;
  zrange(key: string, start: number, end: number): Promise<string[]>;
  zscore(key: string, member: string): Promise<string | null>;
}

/**
 * Copies the unfinished jobs, the schedulers and the repeatable jobs of one queue. It changes no job in BullMQ, and is safe to repeat until
 * workers start. It prints a warning for each scheduler that it leaves out because BullMQ has stopped running it.
 */
export async function moveFromBullMQ(old: Queue<unknown>, queue: QueueService, mapping: Mapping): Promise<void> {
  const flowsError = new Error(`${old.name} has unfinished flows, which must finish before the switch`);
  if ((await old.getWaitingChildrenCount()) > 0) throw flowsError;
  const runs = new Map<string, OldJob>();
  for await (const batch of unfinishedJobs(old)) {
    for (const { job, runAt } of batch) {
      if (job.parentKey) throw flowsError;
      // The id of a run ends with its scheduled time, but does not always contain the scheduler's key.
      if (job.repeatJobKey) runs.set(`${job.repeatJobKey}:${job.id!.split(':').at(-1)}`, { job, runAt });
    }
  }

  const replacedJobs = await moveSchedulers(old, queue, mapping, runs);
  for await (const batch of unfinishedJobs(old)) {
    const requests = batch
      .filter(({ job }) => !replacedJobs.has(job.id!))
      .map(({ job, runAt }) => ({ ...mapping.toRequest(job.name, job.data, optionsOf(job)), id: mapping.toId(old.name, job.id!), runAt }));
    if (requests.length > 0) await queue.enqueueMany(requests);
  }
}

/** BullMQ already holds a job for each scheduler's next run. Resolves with the ids of the jobs that the new schedules replace. */
async function moveSchedulers(old: Queue<unknown>, queue: QueueService, { toId, toRequest }: Mapping, runs: Map<string, OldJob>) {
  const replacedJobs = new Set<string>();
  for (const { key, template, next = 0, endDate } of await old.getJobSchedulers()) {
    const run = runs.get(`${key}:${next}`);
    // Each run adds the following one, so a scheduler without a job never runs again.
    if (run === undefined) {
      console.warn(`${old.name}: the scheduler ${key} was not copied, because it has no unfinished job`);
      continue;
    }
    // If the scheduler was added with `{ repeat }`, only its job has the data, the limit and the count.
    const { job, runAt } = run;
    const { repeat } = job.opts as { repeat: RepeatOptions & { utc?: boolean; count?: number } };
    const { pattern, tz, utc, every, offset, limit, count = 1 } = repeat;
    // A new schedule does not make up earlier runs, so a run that is already due moves as an ordinary job.
    const isDue = runAt === undefined || next <= Date.now();
    // Older versions round the `next` of an interval down, and add the offset to the job's delay.
    const isRounded = !pattern && next % Number(every) === 0;
    const nextAt = isRounded ? (runAt ?? next + (offset ?? 0)) : next;
    const startAt = isDue ? nextAt + Number(every ?? 1) : nextAt;
    const maxRuns = limit === undefined ? undefined : limit - count + (isDue ? 0 : 1);
    if ((maxRuns ?? 1) < 1 || startAt > (endDate ?? Infinity)) continue;
    const timeZone = tz ?? (utc ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone);
    const timing = pattern ? { cron: pattern, timeZone } : { everyMs: Number(every) };
    const request = toRequest(job.name, template?.data ?? job.data, template?.opts ?? job.opts);
    const schedule = { ...request, ...timing, startAt, endAt: endDate ?? undefined, maxRuns, overlap: 'skip' } as const;
    await queue.schedules.put(toId(old.name, key), schedule).catch((cause: Error) => {
      const advice = 'Change or remove it in BullMQ, and run the script again';
      throw new Error(`${old.name}: the scheduler ${key} of ${job.name} was not copied: ${cause.message}. ${advice}`, { cause });
    });
    if (!isDue) replacedJobs.add(job.id!);
  }
  return replacedJobs;
}

/** Yields the jobs of each state in the order in which they would run. */
async function* unfinishedJobs(old: Queue<unknown>): AsyncGenerator<OldJob[]> {
  const redis = await redisOf(old);
  // The keys are read directly, because `getJobs` of BullMQ 6 omits the list `paused` of BullMQ 5.
  for (const state of ['active', 'paused', 'wait', 'prioritized', 'delayed']) {
    const key = old.toKey(state);
    const isSortedSet = state === 'prioritized' || state === 'delayed';
    const ids = isSortedSet ? await redis.zrange(key, 0, -1) : (await redis.lrange(key, 0, -1)).reverse();
    const read = async (id: string): Promise<OldJob[]> => {
      const job = await old.getJob(id);
      // A job with a deferred failure, such as the parent of a failed child, waits only for a worker to fail it.
      if (!job || (job as { deferredFailure?: string }).deferredFailure) return [];
      // `job.timestamp + job.delay` is too early after a retry or `changeDelay`.
      return [{ job, runAt: state === 'delayed' ? Math.floor(Number(await redis.zscore(key, id)) / SCORES_PER_MS) : undefined }];
    };
    for (let start = 0; start < ids.length; start += BATCH_SIZE)
      yield (await Promise.all(ids.slice(start, start + BATCH_SIZE).map(read))).flat();
  }
}

/** BullMQ 5 has the client on the queue, and BullMQ 6 on the queue's backend. */
function redisOf(old: object): Promise<RedisReader> {
  const queue = old as { client: Promise<RedisReader>; getBackend?: () => { client: Promise<RedisReader> } };
  return (queue.getBackend?.() ?? queue).client;
}

/** `changePriority` does not update `job.opts`. */
function optionsOf(job: Job<unknown>): JobsOptions {
  const { priority = job.opts.priority } = job as { priority?: number };
  return { ...job.opts, priority: priority === 0 ? undefined : priority };
}

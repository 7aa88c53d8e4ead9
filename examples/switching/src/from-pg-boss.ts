// Copy this file into your application. docs/getting-started/from-pg-boss.md explains when to run it.
import type { JobRequest, QueueService } from 'orchd';
import type { PgBoss } from 'pg-boss';

const UNFINISHED = ['created', 'retry', 'active'];
const MAX_SCHEDULES = 100_000;
/** pg-boss can enqueue a scheduled run this late, so a run from just before the stop may have no job yet. */
const SCHEDULE_LAG_MS = 60_000;

interface Move {
  /** The name of the queue in pg-boss. */
  readonly name: string;
  /** When the last process that used pg-boss was stopped. */
  readonly stoppedAt: Date;
  /** Translates a job or a schedule. It cannot use `unique` or `debounce`, because a moved job has an id. */
  readonly toRequest: (
    data: unknown,
    options: { priority?: number; singletonKey?: string | null },
  ) => Pick<JobRequest, 'type' | 'payload' | 'queue' | 'priority'>;
}

/**
 * Copies the unfinished jobs and the schedules of one queue. It changes nothing in pg-boss, and is safe to repeat until workers start.
 *
 * @param boss an instance that was started with `{ schedule: false, supervise: false }`
 */
export async function moveFromPgBoss(boss: PgBoss, queue: QueueService, move: Move): Promise<void> {
  const { name, toRequest } = move;
  for (let page = await boss.findJobs(name); page.length > 0; page = await boss.findJobs(name, { after: page.at(-1)!.id })) {
    const jobs = page.filter(({ state }) => UNFINISHED.includes(state));
    if (jobs.some(({ blocked }) => blocked)) throw new Error(`${name} has unfinished flows, which must finish before the switch`);
    if (jobs.length > 0) await queue.enqueueMany(jobs.map((job) => ({ ...toRequest(job.data, job), id: job.id, runAt: job.startAfter })));
  }
  await moveSchedules(boss, queue, move);
}

async function moveSchedules(boss: PgBoss, queue: QueueService, { name, stoppedAt, toRequest }: Move): Promise<void> {
  for (const { key, cron, timezone, data, options, lastJobId } of await boss.getSchedules(name, undefined, { limit: MAX_SCHEDULES })) {
    const [lastJob] = lastJobId === null ? [] : await boss.findJobs(name, { id: lastJobId });
    const from = new Date(Math.max(stoppedAt.getTime() - SCHEDULE_LAG_MS, lastJob?.createdOn.getTime() ?? 0));
    const next = boss.previewSchedule(cron, { tz: timezone, from, count: 1 })[0]?.getTime();
    if (next === undefined) continue;
    const request = toRequest(data, options ?? {});
    const schedule = (key === '' ? name : `${name}:${key}`).replaceAll('/', ':');
    // A new schedule does not make up earlier runs, so a run that is already due becomes an ordinary job.
    const isDue = next <= Date.now();
    if (isDue) await queue.enqueue({ ...request, id: `${schedule}:${next}` });
    await queue.schedules.put(schedule, { ...request, cron, timeZone: timezone, startAt: isDue ? next + 1 : next });
  }
}

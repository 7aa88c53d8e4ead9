import { InvalidArgumentError, LIMITS, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { declaredRunOf } from '@orchd/storage/internal';
import { cancelledRunIds } from './cancelled-runs.js';
import { SCHEDULE_CHANNEL } from './stored-schedule.js';

const KIND = 'paused-schedule';
/** Each version of a schedule has one future job, so a page holds them all. */
const PAGE = 100;

/** The pauses of declared schedules. They are shared records, because a stored schedule would hide the declared one. */
export class PausedSchedules {
  constructor(private readonly storage: StorageAdapter) {}

  async has(name: string): Promise<boolean> {
    const [record] = await this.storage.listRecords(KIND, { prefix: name, limit: 1 });
    return record?.name === name;
  }

  async names(after?: string): Promise<string[]> {
    const names = (await this.storage.listRecords(KIND, { after })).map(({ name }) => name);
    return names.length < LIMITS.list ? names : [...names, ...(await this.names(names.at(-1)))];
  }

  /** The future job is deleted here, because no worker may be running until it is due. */
  async pause(name: string, now: number): Promise<void> {
    if (!this.storage.capabilities.records)
      throw new InvalidArgumentError('name', `${name} is declared in its handler's code, and this storage cannot record its pause`);
    await this.storage.changeRecord({ kind: KIND, name, text: '{}', durable: true });
    for (const job of await this.#futureJobs(name, now)) if (isAsPlanned(job)) await this.#delete(job);
    await this.#announce(name);
  }

  async resume(name: string, now: number): Promise<void> {
    if (!(await this.has(name))) return;
    // If the first pass fails, the call can be repeated. The second finds a job that a worker has cancelled in the meantime.
    await this.#restoreRuns(name, now);
    await this.storage.changeRecord({ kind: KIND, name, text: null, durable: true });
    await this.#restoreRuns(name, now);
    await this.#announce(name);
  }

  /** Deletes the jobs that workers have cancelled because of the pause, so that they can be enqueued again. */
  async #restoreRuns(name: string, now: number): Promise<void> {
    const cancelled = (await this.#futureJobs(name, now)).filter(({ state, starts }) => state === 'cancelled' && starts === 0);
    const byOperators = await cancelledRunIds(this.storage, name);
    for (const job of cancelled) if (!byOperators.includes(job.id)) await this.#delete(job);
  }

  async #futureJobs(name: string, now: number): Promise<JobRecord[]> {
    const { jobs } = await this.storage.list({ cursor: `${name}:${new Date(now).toISOString()}`, limit: PAGE, brief: true });
    return jobs.filter((job) => declaredRunOf(job)?.schedule === name);
  }

  /** A job whose state has changed since it was listed stays. */
  async #delete({ id, state }: JobRecord): Promise<void> {
    await this.storage.deleteJob(id, { states: [state] });
  }

  /** If the message is lost, workers find the change within a minute. */
  async #announce(name: string): Promise<void> {
    await this.storage.broadcast(SCHEDULE_CHANNEL, name).catch(() => undefined);
  }
}

/** Whether the job of a declared schedule is waiting for its scheduled time, and has been neither moved nor started. */
export function isAsPlanned(job: Pick<JobRecord, 'id' | 'type' | 'state' | 'starts' | 'runAt'> | null): boolean {
  return job?.state === 'delayed' && job.starts === 0 && job.runAt === declaredRunOf(job)?.at;
}

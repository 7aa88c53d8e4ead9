import { hasCode, OrchdError, type CheckedJob, type EnqueueOutcome, type JobState } from '../../contract/index.js';
import type { Run } from './postgres-connections.js';
import { encodeText } from './row-codec.js';
import { isDuplicate } from './server-errors.js';
import { ENQUEUE, FIND_KNOWN } from './sql/enqueue.js';

export type EnqueueCall = readonly CheckedJob[];
export type EnqueueReply = readonly EnqueueOutcome[];

/** How jobs are stored and looked for: on connections of the storage, or in a transaction of the application's. */
export interface JobRows {
  /** Makes all of the jobs or none, and then resolves with []: an id or a key is in use. */
  make(jobs: readonly CheckedJob[], areNew: boolean): Promise<readonly Pick<KnownJob, 'id' | 'state'>[]>;
  find(jobs: readonly CheckedJob[]): Promise<readonly KnownJob[]>;
  /** The message for an id or a key that is in use again and again, by a job that `find` does not show. */
  readonly whyNotFound: string;
}

export interface KnownJob {
  readonly id: string;
  readonly queue: string;
  readonly type: string;
  state: JobState;
  readonly dedupe_key: string | null;
  readonly fingerprint: string | null;
}

/** How often other processes may take or free an id in the middle. */
const TRIES = 20;

/** The jobs that have the ids and keys of some calls: those that are stored, and those that the calls bring. */
class KnownJobs {
  readonly #byId = new Map<string, KnownJob>();
  readonly #byKey = new Map<string, KnownJob>();

  constructor(jobs: readonly KnownJob[]) {
    for (const job of jobs) this.#add(job);
  }

  /** The job that the request means, made of it where there was none. Throws `conflict` (R11). */
  answer(job: CheckedJob, fresh: CheckedJob[]): { readonly job: KnownJob; readonly created: boolean } {
    const dedupe_key = job.dedupeKey === null ? null : encodeText(job.dedupeKey);
    const fingerprint = job.fingerprint === null ? null : encodeText(job.fingerprint);
    const sameId = this.#byId.get(job.id);
    const sameKey = dedupe_key === null ? undefined : this.#byKey.get(dedupe_key);
    const known = sameId ?? sameKey;
    if (known === undefined) {
      const made: KnownJob = { id: job.id, queue: job.queue, type: job.type, state: 'ready', dedupe_key, fingerprint };
      this.#add(made);
      fresh.push(job);
      return { job: made, created: true };
    }
    const isOne = sameId === undefined || sameKey === undefined || sameId === sameKey;
    if (isOne && fingerprint !== null && fingerprint === known.fingerprint) return { job: known, created: false };
    const what = sameId === undefined ? 'dedupe key' : `id ${job.id}`;
    throw new OrchdError('conflict', `another request has made a job with the same ${what}`);
  }

  setState(id: string, state: JobState): void {
    this.#byId.get(id)!.state = state;
  }

  #add(job: KnownJob): void {
    this.#byId.set(job.id, job);
    if (job.dedupe_key !== null) this.#byKey.set(job.dedupe_key, job);
  }
}

/** True where no stored job can have an id or a key of the call. */
export function isNew(call: EnqueueCall): boolean {
  return call.every(({ hasNewId, dedupeKey }) => hasNewId && dedupeKey === null);
}

/**
 * Stores the jobs of all calls in one statement, so all or none of them. A call whose ids or keys belong to another request gets its conflict,
 * and only a call of one job may stand among others then: of it nothing else can be left.
 */
export async function enqueueAll(rows: JobRows, calls: readonly EnqueueCall[]): Promise<(EnqueueReply | Error)[]> {
  const areNew = calls.every(isNew);
  let stored: readonly KnownJob[] = [];
  for (let tries = 0; tries < TRIES; tries++) {
    const known = new KnownJobs(stored);
    const fresh: CheckedJob[] = [];
    const answers = calls.map((call) => {
      try {
        return call.map((job) => known.answer(job, fresh));
      } catch (error) {
        if (hasCode(error, 'conflict')) return error;
        throw error;
      }
    });
    const isRefused = calls.length === 1 && answers[0] instanceof Error;
    const made = fresh.length === 0 || isRefused ? [] : await rows.make(fresh, areNew);
    if (made.length > 0 || fresh.length === 0 || isRefused) {
      for (const { id, state } of made) known.setState(id, state);
      return answers.map((answer) =>
        answer instanceof Error
          ? answer
          : answer.map(({ job: { id, state, queue, type }, created }) => ({ id, state, queue, type, created })),
      );
    }
    stored = await rows.find(calls.flat());
  }
  throw new OrchdError('storage_busy', rows.whyNotFound);
}

export async function enqueueOne(rows: JobRows, call: EnqueueCall): Promise<EnqueueReply> {
  const [reply] = await enqueueAll(rows, [call]);
  if (reply instanceof Error) throw reply;
  return reply!;
}

export function rowsOn(run: Run, lockTimeout: string): JobRows {
  return {
    whyNotFound: 'other processes take and free the same ids or keys all the time',
    make: async (jobs, areNew) => {
      try {
        return await run(ENQUEUE, [...columnsOf(jobs), areNew, lockTimeout]);
      } catch (error) {
        if (isDuplicate(error)) return []; // another process was faster by less than a statement
        throw error;
      }
    },
    find: (jobs) => run(FIND_KNOWN, [jobs.map(({ id }) => id), jobs.map(({ dedupeKey }) => dedupeKey && encodeText(dedupeKey))]),
  };
}

function columnsOf(jobs: readonly CheckedJob[]): unknown[][] {
  return [
    jobs.map(({ id }) => id),
    jobs.map(({ queue }) => queue),
    jobs.map(({ type }) => type),
    jobs.map(({ payload }) => encodeText(payload)),
    jobs.map(({ priority }) => priority),
    jobs.map(({ dedupeKey }) => dedupeKey && encodeText(dedupeKey)),
    jobs.map(({ fingerprint }) => fingerprint && encodeText(fingerprint)),
    jobs.map(({ maxAttempts }) => maxAttempts),
    jobs.map(({ maxRequeues }) => maxRequeues),
    jobs.map(({ timeoutMs }) => timeoutMs),
    jobs.map(({ backoff }) => backoff.baseMs),
    jobs.map(({ backoff }) => backoff.capMs),
    jobs.map(({ meta }) => (meta ? JSON.stringify(meta) : null)),
    jobs.map(({ delayMs }) => delayMs),
    jobs.map(({ runAt }) => runAt),
  ];
}

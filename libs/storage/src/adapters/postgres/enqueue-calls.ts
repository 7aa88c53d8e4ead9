import { hasCode, OrchdError, type CheckedJob, type EnqueueOutcome, type JobState } from '../../contract/index.js';
import type { Run } from './postgres-connections.js';
import { newJobArrays } from './row-codec.js';
import { isDuplicate } from './server-errors.js';
import { ENQUEUE, FIND_KNOWN } from './sql/enqueue.js';
import { encodeText } from './text-codec.js';

export type EnqueueCall = readonly CheckedJob[];
export type EnqueueReply = readonly EnqueueOutcome[];

/** Inserts and finds jobs, either on the storage's connections or in the application's transaction. */
export interface JobRows {
  /** Inserts all of the jobs. If an id or a key is in use, it inserts none and resolves with []. */
  insert(jobs: readonly CheckedJob[], areNew: boolean): Promise<readonly Pick<KnownJob, 'id' | 'state'>[]>;
  find(jobs: readonly CheckedJob[]): Promise<readonly KnownJob[]>;
  /** The error message for an id or a key that keeps conflicting with a job that `find` does not return. */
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

/** Other processes may take or free an id between the insert and the lookup. */
const MAX_TRIES = 20;

/** Indexes jobs by id and key. It holds both stored jobs and those that the current calls are about to insert. */
class KnownJobs {
  readonly #byId = new Map<string, KnownJob>();
  readonly #byKey = new Map<string, KnownJob>();

  constructor(jobs: readonly KnownJob[]) {
    for (const job of jobs) this.#add(job);
  }

  /** Returns the job that a request refers to. If there is none, it adds the request to `fresh`. Throws `conflict` (R11). */
  resolve(job: CheckedJob, fresh: CheckedJob[]): { readonly job: KnownJob; readonly created: boolean } {
    const dedupe_key = job.dedupeKey === null ? null : encodeText(job.dedupeKey);
    const fingerprint = job.fingerprint === null ? null : encodeText(job.fingerprint);
    const sameId = this.#byId.get(job.id);
    const sameKey = dedupe_key === null ? undefined : this.#byKey.get(dedupe_key);
    const known = sameId ?? sameKey;
    if (known === undefined) {
      const added: KnownJob = { id: job.id, queue: job.queue, type: job.type, state: 'ready', dedupe_key, fingerprint };
      this.#add(added);
      fresh.push(job);
      return { job: added, created: true };
    }
    const isSameJob = sameId === undefined || sameKey === undefined || sameId === sameKey;
    if (isSameJob && fingerprint !== null && fingerprint === known.fingerprint) return { job: known, created: false };
    const what = sameId === undefined ? 'dedupe key' : `id ${job.id}`;
    throw new OrchdError('conflict', `a different request has already created a job with the same ${what}`);
  }

  setState(id: string, state: JobState): void {
    this.#byId.get(id)!.state = state;
  }

  #add(job: KnownJob): void {
    this.#byId.set(job.id, job);
    if (job.dedupe_key !== null) this.#byKey.set(job.dedupe_key, job);
  }
}

/** True if the call cannot conflict with a stored job. */
export function isNew(call: EnqueueCall): boolean {
  return call.every(({ hasNewId, dedupeKey }) => hasNewId && dedupeKey === null);
}

/**
 * Stores the jobs of all calls atomically, in one statement. A call whose id or key belongs to a different request gets a `conflict` error as
 * its reply. If there are several calls, any call that can conflict must have a single job, so that a conflict leaves nothing of it behind.
 */
export async function enqueueAll(rows: JobRows, calls: readonly EnqueueCall[]): Promise<(EnqueueReply | Error)[]> {
  const areNew = calls.every(isNew);
  let stored: readonly KnownJob[] = [];
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const known = new KnownJobs(stored);
    const fresh: CheckedJob[] = [];
    const answers = calls.map((call) => {
      try {
        return call.map((job) => known.resolve(job, fresh));
      } catch (error) {
        if (hasCode(error, 'conflict')) return error;
        throw error;
      }
    });
    const isRejected = calls.length === 1 && answers[0] instanceof Error;
    const inserted = fresh.length === 0 || isRejected ? [] : await rows.insert(fresh, areNew);
    if (inserted.length > 0 || fresh.length === 0 || isRejected) {
      for (const { id, state } of inserted) known.setState(id, state);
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
    whyNotFound: 'other processes keep creating and deleting jobs with the same ids or keys',
    insert: async (jobs, areNew) => {
      try {
        return await run(ENQUEUE, [areNew, lockTimeout, ...newJobArrays(jobs)]);
      } catch (error) {
        if (isDuplicate(error)) return []; // Another process inserted the id or key while this statement ran.
        throw error;
      }
    },
    find: (jobs) => run(FIND_KNOWN, [jobs.map(({ id }) => id), jobs.map(({ dedupeKey }) => dedupeKey && encodeText(dedupeKey))]),
  };
}

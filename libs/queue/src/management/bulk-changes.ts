// Changes the jobs that a bulk action has selected. Most of them share one storage call, and the others get their own.
import { hasCode } from '@orchd/storage/core';
import type { ChangeOutcome, ErrorCode, JobRecord, JobsChange, JobState, StatesOption, StorageAdapter } from '@orchd/storage/core';
import { declaredRunOf, isUndecryptable, outcomeOf } from '@orchd/storage/internal';
import type { CancelledRuns } from '../schedule/cancelled-runs.js';
import type { BulkOptions } from './bulk-types.js';

/** What bulk actions need from `QueueService`. */
export interface BulkHost {
  readonly storage: StorageAdapter;
  readonly cancelledRuns: CancelledRuns;
  cancel(id: string, options: Pick<BulkOptions, 'children' | 'force'> & StatesOption): Promise<unknown>;
  /** Whether there is any `cancelled` listener, whichever jobs it selects. */
  hasCancelledListener(): boolean;
  /** Promotes a job, after ending its wait, or renewing it if it would expire. */
  runNow(job: JobRecord, stopWaiting?: boolean): Promise<unknown>;
  /** Throws `draining` if this process accepts no more jobs. */
  assertAccepting(): void;
}

export interface ActionContext extends Pick<BulkOptions, 'children' | 'stopWaiting' | 'force' | 'keepScheduled'> {
  readonly host: BulkHost;
  readonly states: readonly JobState[];
}

/** Resolves with one outcome for each job, and rejects only if it has changed none. */
export type Changer = (jobs: readonly JobRecord[], context: ActionContext) => Promise<ChangeOutcome[]>;

export interface PageOutcome {
  readonly changed: JobRecord[];
  /** The jobs whose call needed a key that this process lacks. */
  readonly unreadable: string[];
  /** Present if a call failed. An error that leaves the outcome of its call open takes precedence. */
  readonly failure?: { readonly error: unknown; readonly isUncertain: boolean };
}

export const UNFINISHED: readonly JobState[] = ['delayed', 'ready', 'active'];

/** Each further call lengthens the time between the check of a job and its change. */
const RACY_CALLS_AT_A_TIME = 10;

/** With these errors, a job has changed since it was listed. */
const CHANGED_MEANWHILE: readonly ErrorCode[] = ['not_found', 'not_dead', 'not_finished', 'already_finished', 'conflict'];

export async function applyToPage(change: Changer, jobs: readonly JobRecord[], context: ActionContext): Promise<PageOutcome> {
  const outcomes = jobs.length === 0 ? [] : await change(jobs, context);
  const changed = jobs.filter((_, i) => outcomes[i] === true);
  const unreadable = jobs.filter((_, i) => isUndecryptable(outcomes[i])).map(({ id }) => id);
  const errors = outcomes.filter(
    (error) => typeof error !== 'boolean' && !isUndecryptable(error) && !CHANGED_MEANWHILE.some((code) => hasCode(error, code)),
  );
  if (errors.length === 0) return { changed, unreadable };
  const uncertain = errors.find((error) => hasCode(error, 'outcome_unknown') || hasCode(error, 'storage_slow'));
  return { changed, unreadable, failure: { error: uncertain ?? errors[0], isUncertain: uncertain !== undefined } };
}

export const retryAll: Changer = async (jobs, { host, states }) => {
  host.assertAccepting();
  return changeTogether(host, jobs, { method: 'redrive', states }, (run) => host.cancelledRuns.afterRetry(run));
};

export const deleteAll: Changer = (jobs, { host, states }) =>
  changeTogether(host, jobs, { method: 'deleteJob', states }, (run) => host.cancelledRuns.removeUnlessStarted(run));

export const runAll: Changer = async (jobs, { host, stopWaiting }) => {
  const now = await host.storage.wallTime();
  // Only a job that has been released can be in a wait, and only one that is due can expire.
  const needsOwnCall = ({ releases, runAt }: JobRecord): boolean => releases > 0 || runAt <= now;
  return aloneOrTogether(
    jobs,
    (job) => needsOwnCall(job) && host.runNow(job, stopWaiting),
    (others) => changeTogether(host, others, { method: 'promote' }, (run) => host.cancelledRuns.add(run)),
  );
};

/**
 * A job gets its own call if something needs the cancelled job. The two kinds of calls are sent separately, and the first could free a slot
 * for a job of the second. The jobs of a group are therefore all cancelled in the same way.
 */
export const cancelAll: Changer = async (jobs, { host, states, children = false, force }) => {
  // If every unfinished state is chosen, the check would only cost a read.
  const options = { force, ...(states.length < UNFINISHED.length && { states }) };
  const alone = (job: JobRecord): Promise<unknown> => host.cancel(job.id, { ...options, children });
  const { checksStates } = host.storage.capabilities;
  if (options.states && !checksStates) return newestFirst(jobs, alone);
  const needsAll = children || host.hasCancelledListener() || !checksStates;
  // The record of a cancelled run needs the job's new `finishedAt`.
  const runs = new Set(jobs.filter((job) => declaredRunOf(job) !== null));
  // The clean-up of a waiting parent may need the slot of a descendant, which only `host.cancel` stops.
  const parents = jobs.filter(({ waitsFor, startedAt }) => waitsFor === 'children' && startedAt !== null);
  const groups = new Set([...runs, ...parents].flatMap(({ group }) => group?.key ?? []));
  return aloneOrTogether(
    jobs,
    (job) => (needsAll || runs.has(job) || (job.group !== undefined && groups.has(job.group.key))) && alone(job),
    (others) => changeTogether(host, others, { method: 'cancel', ...options }),
  );
};

/** @param afterRun updates the record of a changed job that is a run of a declared schedule */
async function changeTogether(
  { storage }: BulkHost,
  jobs: readonly JobRecord[],
  change: JobsChange,
  afterRun?: (job: JobRecord) => Promise<void>,
): Promise<ChangeOutcome[]> {
  const ids = jobs.map(({ id }) => id);
  const outcomes = await storage.changeJobs(ids, change).catch((error: Error) => ids.map(() => error));
  if (afterRun) await Promise.all(jobs.filter((job, i) => outcomes[i] === true && declaredRunOf(job) !== null).map(afterRun));
  return outcomes;
}

/** @param alone changes a job, or returns false to leave it to `together` */
async function aloneOrTogether(
  jobs: readonly JobRecord[],
  alone: (job: JobRecord) => Promise<unknown> | false,
  together: (jobs: readonly JobRecord[]) => Promise<ChangeOutcome[]>,
): Promise<ChangeOutcome[]> {
  const calls = jobs.map(alone);
  const others = jobs.filter((_, i) => calls[i] === false);
  const [own, shared] = await Promise.all([
    Promise.all(calls.filter((call) => call !== false).map(outcomeOf)),
    others.length === 0 ? [] : together(others),
  ]);
  return calls.map((call) => (call === false ? shared : own).shift()!);
}

/** Workers take the oldest jobs first. By starting with the newest, an action meets the workers only once in each page. */
async function newestFirst(jobs: readonly JobRecord[], change: (job: JobRecord) => Promise<unknown>): Promise<ChangeOutcome[]> {
  const outcomes: ChangeOutcome[] = [];
  for (const rest = [...jobs]; rest.length > 0;) {
    outcomes.unshift(...(await Promise.all(rest.splice(-RACY_CALLS_AT_A_TIME).map((job) => outcomeOf(change(job))))));
  }
  return outcomes;
}

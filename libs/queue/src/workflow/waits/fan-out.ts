import { waitCall } from '../../handler/context-errors.js';
import { errorFields } from '../../handler/failure-text.js';
import { outcomeOf } from '../../handler/handler-outcome.js';
import type { Job } from '../../job/job.js';
import { enqueuedKey } from '../saved/reserved.js';
import type { SavedAttempts, WaitState } from '../saved/step-format.js';
import { warnOnce, type ContextPort, type NoRoom } from '../context-port.js';
import { batchesOf, countOf, type ChildRequests } from './children.js';
import type { History } from '../history.js';
import type { StepScheduler } from '../step-scheduler.js';
import { failedAttempt } from '../steps/step-attempt.js';
import type { StepLog } from '../step-log.js';

/** Enqueues the children of `ctx.children`. An error of the application uses the job's attempts, and then becomes a final failure like a step's. */
export class FanOut {
  constructor(
    private readonly port: ContextPort,
    private readonly job: Job,
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
    private readonly history: History,
  ) {}

  /** Resolves with the state of the wait, with the saved final failure, or with a delay if the storage is full. */
  async enqueue(
    name: string,
    requests: ChildRequests,
    state: WaitState,
    inheritMeta: boolean,
  ): Promise<WaitState | SavedAttempts | NoRoom> {
    const { port, log, history } = this;
    await history.commit(name);
    if (state.until !== undefined) return this.#checkCount(name, requests, state);
    const failure = log.value<SavedAttempts>('attempts', name);
    if (failure?.final) {
      if (!history.isRevived(failure, false)) return failure;
      await log.save('attempts', name, undefined);
    }
    const resumeAt = state.count ?? 0;
    const count = await this.#addBatches(name, requests, resumeAt, inheritMeta);
    if (typeof count !== 'number') return count;
    // Another call may suspend the job before this wait is saved. The next delivery then reads the requests again, although the children have run.
    if (port.workflow.steps && !this.scheduler.isAlone && !log.reserved.has(enqueuedKey(name)))
      await log.saveReserved(enqueuedKey(name), '');
    return count > resumeAt ? log.stamped<WaitState>({ count }) : { ...state, count };
  }

  /** Saves its position before each further batch, so that a later delivery repeats one batch at most. Resolves with the count on success. */
  async #addBatches(
    name: string,
    requests: ChildRequests,
    resumeAt: number,
    inheritMeta: boolean,
  ): Promise<number | SavedAttempts | NoRoom> {
    const { port, log } = this;
    let count = resumeAt;
    let phase: 'reading' | 'saving' | 'adding' = 'reading';
    try {
      for await (const batch of batchesOf(requests, resumeAt, (warning, topic) => warnOnce(port, topic, warning))) {
        phase = 'saving';
        // Cancelling a tree must recognize the children of a clean-up, in order to spare them.
        if (count > resumeAt || log.inCleanUp) await log.save('children', name, log.stamped<WaitState>({ count }));
        phase = 'adding';
        const isStreamed = Symbol.asyncIterator in requests;
        const noRoom = await port.call('addChildren', { name, start: count, requests: batch, inheritMeta, isStreamed });
        if (noRoom) return noRoom;
        count += batch.length;
        phase = 'reading';
      }
      return count;
    } catch (error) {
      if (phase === 'reading' || (phase === 'adding' && rejectsRequest(error))) return this.#saveIfFinal(name, error);
      throw error;
    }
  }

  /** Rethrows an error that does not become a final failure. */
  async #saveIfFinal(name: string, thrown: unknown): Promise<SavedAttempts> {
    const { port, job, log } = this;
    if (!port.workflow.steps || port.signals.signal.aborted || log.reserved.has(enqueuedKey(name))) throw thrown;
    const requested = outcomeOf(thrown);
    const isFinal = requested ? requested.verb === 'discard' : await port.call('isLastAttempt', {});
    if (!isFinal) throw thrown;
    const failed = job.attempts + 1;
    const state = log.stamped(await port.call('failStep', failedAttempt(port, job, { name, failed, maxAttempts: failed }, thrown)));
    await log.save('attempts', name, state);
    return state;
  }

  /** An async iterable is not counted, because it usually reads from a database. */
  #checkCount(name: string, requests: ChildRequests, state: WaitState): WaitState {
    const count = countOf(requests);
    if (count === undefined || count === state.count || this.log.inCleanUp) return state;
    const problem = `${waitCall('children', name)} now has ${count} requests, but returns the outcomes of the ${state.count} that it has enqueued`;
    this.port.call('warn', { message: `${problem}. Compute the requests in a step, or give the call a new name` }).catch(() => undefined);
    return state;
  }
}

/** Whether a request is invalid, or the application's schema or enqueue middleware has thrown. */
function rejectsRequest(error: unknown): boolean {
  const { name, code } = errorFields(error);
  return name !== 'OrchdError' || code === 'invalid_argument';
}

import { fatal, waitCall } from '../../handler/context-errors.js';
import { causesOf } from '../../handler/failure-text.js';
import { asksForDelivery, isDeliberate, outcomeOf } from '../../handler/handler-outcome.js';
import type { Job } from '../../job/job.js';
import { RESERVED, snoozeStreak } from '../saved/reserved.js';
import { failedStepMessage } from '../saved/stored-messages.js';
import type { ContextPort } from '../context-port.js';
import type { Call, PendingCalls } from '../pending-calls.js';
import { failedAttempt } from './step-attempt.js';
import type { StepLog } from '../step-log.js';

/** A handler may also poll something in memory after a fallback, so a few snoozes prove nothing. */
const MAX_IDLE_SNOOZES = 10;
/** The message of the `AggregateError` of `Promise.any`. */
const REJECTED_BY_ANY = 'All promises were rejected';

/** The failure of a top-level step that has reached the handler. */
interface ReceivedFailure {
  readonly name: string;
  readonly error: unknown;
  /** The number of the first call that the handler can have made in response. */
  readonly nextCall: number;
  /** How many waits had finished by then. */
  readonly waits: number;
  /** The first response that has finished. */
  response?: Call;
}

/** Follows what a handler does after it has received the failure of a step, and stops a job whose next delivery could not be right. */
export class FailureResponses {
  /** By error, oldest first. */
  readonly #failures = new Map<unknown, ReceivedFailure>();
  /** The steps whose promises have a callback. */
  readonly #awaited = new Set<Call>();
  /** The errors of the other steps, which have yet to reach the handler. */
  readonly #unseen = new Map<Call, unknown>();

  constructor(
    private readonly port: ContextPort,
    private readonly job: Job,
    private readonly log: StepLog,
    private readonly calls: PendingCalls,
  ) {}

  /** A handler can start a step, and await it only after further steps. */
  awaited(call: Call): void {
    this.#awaited.add(call);
    if (this.#unseen.has(call)) this.failed(call, this.#unseen.get(call));
    this.#unseen.delete(call);
  }

  failed(call: Call, error: unknown): void {
    if (call.depth > 0) return;
    if (call.kind === 'step' && !this.#awaited.has(call)) this.#unseen.set(call, error);
    else this.#failures.set(error, { name: call.name, error, nextCall: this.calls.made, waits: this.calls.received.waits });
  }

  /** A sleep or a signal undoes nothing, so it is no response. */
  succeeded(call: Call): void {
    if (call.depth > 0 || (call.kind !== 'step' && call.kind !== 'children')) return;
    for (const failure of this.#failures.values()) if (call.number >= failure.nextCall) failure.response ??= call;
  }

  /**
   * A handler that runs a step in response to a failure and then rethrows may have undone its work, so the failed step must not run again (W2).
   * Resolves with the error that makes the job dead, if that is the case.
   */
  async finalize(thrown: unknown): Promise<Error | undefined> {
    const rethrown = this.#rethrownBy(thrown);
    const { name, response } = rethrown.at(-1) ?? {};
    if (name === undefined || !response) {
      // The job is dead anyway, and an operator's retry must not contradict a response either.
      if (outcomeOf(thrown)?.verb === 'discard') await this.#lock([...this.#failures.values()].filter((failure) => failure.response));
      return undefined;
    }
    await this.#lock(rethrown);
    const message =
      `${failedStepMessage(name, 1)} and is not repeated, because the handler then ran ${waitCall(response.kind, response.name)}. ` +
      'Give the handler the option steps: {} or the step maxAttempts, so that the step is retried first. The error was';
    return fatal(new Error(message, { cause: thrown }), isDeliberate(thrown));
  }

  /**
   * The failures that the handler's error passes on, oldest first. The handler's own `SnoozeJob` or `RateLimited` asks for another delivery,
   * and its own `AggregateError` reports the failed items of a loop.
   */
  #rethrownBy(thrown: unknown): ReceivedFailure[] {
    const cause = causesOf(thrown).find((error) => this.#failures.has(error) || error instanceof AggregateError);
    if (cause !== thrown && asksForDelivery(thrown)) return [];
    const errors: unknown[] = cause instanceof AggregateError && cause.message === REJECTED_BY_ANY ? cause.errors : [];
    return [...this.#failures.values()].filter((failure) => [cause, ...errors].includes(failure.error) && this.#isOpen(failure));
  }

  /** A step that was called again may have succeeded, and one with attempts has saved its own final failure. */
  #isOpen({ name }: ReceivedFailure): boolean {
    return this.log.get('step', name) === undefined && !this.log.get('attempts', name);
  }

  async #lock(failures: readonly ReceivedFailure[]): Promise<void> {
    const { port, job, log } = this;
    for (const failure of failures) {
      if (!this.#isOpen(failure)) continue;
      const attempt = failedAttempt(port, job, { name: failure.name, failed: 1, maxAttempts: 1 }, failure.error);
      const state = await port.call('failStep', Object.assign(attempt, { isPlain: true }));
      await log.save('attempts', failure.name, log.stamped({ ...state, locked: true }));
    }
  }

  /**
   * A saved failure is replayed, so a `catch` block that answers it with `SnoozeJob` would do so for ever. Repeating the step instead could
   * repeat the work of a fallback. Call this if the handler has thrown straight after a replay, in which no step has run. Resolves with the
   * error that makes the job dead, once that has happened too often in a row.
   */
  async stopIdleSnoozes(thrown: unknown): Promise<Error | undefined> {
    const { job, log } = this;
    const failure = [...this.#failures.values()].at(-1);
    if (failure?.waits !== this.calls.received.waits || !asksForDelivery(thrown) || this.port.signals.isDraining) return undefined;
    const count = snoozeStreak.before(log.reserved.get(RESERVED.snoozes), job) + 1;
    if (count < MAX_IDLE_SNOOZES) return log.saveReserved(RESERVED.snoozes, snoozeStreak.text(count, job)).then(() => undefined);
    await this.#lock([failure]);
    const problem = `the handler has asked ${count} times in a row to run again after the saved failure of step '${failure.name}', which is only replayed`;
    return fatal(new Error(`${problem}. Throw SnoozeJob or RateLimited inside a step. To repeat '${failure.name}', retry the job from it`));
  }
}

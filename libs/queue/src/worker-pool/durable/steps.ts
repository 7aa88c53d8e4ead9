import type { AnyTransaction } from '@orchd/storage/core';
import { checkedDelay } from '../../backoff/checked-delay.js';
import { fatal, invalidArgument, savedError } from '../../handler/context-errors.js';
import type { StepAttempt } from '../../handler/durable-context.js';
import { causesOf, errorFields, failureText } from '../../handler/failure-text.js';
import { outcomeOf, type HandlerOutcome } from '../../handler/handler-outcome.js';
import { checkStepOptions, type StepOptions } from '../../handler/step-options.js';
import { parseStored, type Job } from '../../job/job.js';
import type { SavedAttempts, SavedFailure } from '../../saved/step-format.js';
import { reportLoss, warnOnce, type ContextPort, type FailedAttempt } from '../run/context-port.js';
import { OutcomeOrder, type Turn } from './outcome-order.js';
import { handled, runningStep, type Scheduler } from './scheduler.js';
import { StepFailures } from './step-failures.js';
import type { StepLog } from './step-log.js';

const MAX_MESSAGE_LENGTH = 2000;
const INTERRUPTED: HandlerOutcome = { verb: 'snooze', inMs: 0, isInterrupted: true };
/** If several steps ask to stop the delivery, the first of these outcomes wins. `undefined` stands for a failed attempt of the job. */
const STOPS = ['discard', 'rateLimit', undefined, 'snooze'];

/** One call of `ctx.step`. */
interface Call {
  readonly name: string;
  readonly run: (step: StepAttempt) => unknown;
  readonly options: StepOptions | undefined;
  /** Its position among the calls of this delivery. */
  readonly number: number;
  /** How many steps enclose it. */
  readonly depth: number;
  /** Its place among the outcomes of its siblings. It is reserved just before the outcome is saved. */
  turn?: Turn;
  isReplayed?: boolean;
}

/** The JSON of a step's value, or the pause that the step needs next. A pause cannot start while its step counts as running. */
type Progress = string | (() => Promise<Progress>);

/** Runs the steps of one delivery (ADR 0063). A step with its own attempts shows the handler only a final failure. */
export class Steps {
  /** By depth. The steps inside a step report to its function, so they have an order of their own. */
  readonly #orders: OutcomeOrder[] = [];
  /** The failures of steps without attempts. */
  readonly #failures: StepFailures;
  /** The final errors that the handler has received. */
  readonly #finals = new Map<unknown, { name: string; state: SavedAttempts; locking?: Promise<unknown> }>();
  /** For each error, the name of the innermost step that has thrown it. */
  readonly #throwers = new Map<unknown, string>();
  #calls = 0;

  /** @param isAlone whether no other step or wait is pending */
  constructor(
    private readonly port: ContextPort,
    private readonly job: Job,
    private readonly log: StepLog,
    private readonly scheduler: Scheduler,
    private readonly isAlone: () => boolean,
  ) {
    this.#failures = new StepFailures({
      write: (name, failure) => log.save('failure', name, failure),
      warn: (message) => port.call('warn', { message }),
    });
  }

  /** Resolves with the JSON of the step's value. */
  async run(name: string, run: Call['run'], options: StepOptions | undefined): Promise<string> {
    const depth = (runningStep()?.depth ?? -1) + 1;
    const call = { name, run, options: options === undefined ? undefined : this.#checked(name, options), number: this.#calls++, depth };
    let progress = await this.log.named('step', name, (saved) => this.#inTurn(call, () => this.#start(call, saved)));
    while (typeof progress !== 'string') progress = await progress();
    return progress;
  }

  /** Makes the failures that the handler has seen permanent. Call this before the step or wait with this name starts. */
  async commitFailures(next: string): Promise<void> {
    if (this.#finals.size > 0) await this.lockFinalFailures();
    await this.#failures.saveBefore(next);
  }

  async lockFinalFailures(): Promise<void> {
    for (const final of this.#finals.values()) {
      if (!final.state.locked) await (final.locking ??= this.log.save('attempts', final.name, { ...final.state, locked: true }));
    }
  }

  /** Resolves with the error to settle the job with, now that the handler has thrown. */
  async unwind(thrown: unknown): Promise<unknown> {
    const name = causesOf(thrown).flatMap((cause) => this.#throwers.get(cause) ?? [])[0];
    if (name !== undefined) void handled(this.port.call('blameStep', { name }));
    const final = causesOf(thrown).flatMap((cause) => this.#finals.get(cause) ?? [])[0];
    if (!final || (outcomeOf(thrown)?.verb ?? 'discard') !== 'discard') return this.#failures.unwind(thrown).catch(() => thrown);
    const { failed } = final.state;
    return fatal(new Error(`step '${final.name}' failed after ${failed} attempt${failed === 1 ? '' : 's'}`, { cause: thrown }));
  }

  /** Returns undefined if none of the options is set. */
  #checked(name: string, options: StepOptions): StepOptions | undefined {
    const unknown = typeof options === 'object' ? checkStepOptions(options ?? {}) : [typeof options];
    if (unknown.length > 0) reportLoss(this.port, `ctx.step ignored '${unknown[0]}': its options are maxAttempts, backoff and timeoutMs`);
    const set = (['maxAttempts', 'backoff', 'timeoutMs'] as const).find((option) => options?.[option] !== undefined);
    if (set && runningStep()) throw invalidArgument(set, `cannot be used in step '${name}', because it is inside another step`);
    return set && options;
  }

  async #start(call: Call, saved: string | undefined): Promise<Progress> {
    const { name } = call;
    const failureJson = this.log.get('failure', name);
    const failure = failureJson ? (parseStored(failureJson) as SavedFailure) : undefined;
    call.isReplayed = saved !== undefined || this.#failures.willReplay(name, failure);
    if (call.isReplayed) this.#reserveTurn(call);
    if (saved !== undefined) return this.commitFailures(name).then(() => saved);
    if (typeof call.run !== 'function') throw invalidArgument('run', `must be a function (in step '${name}')`);

    // What a step has saved decides which rules it follows, so that a deploy cannot change them halfway.
    const attemptsJson = this.log.get('attempts', name);
    if (call.depth === 0 && (attemptsJson || (!failure && (call.options ?? this.log.facts.steps)))) {
      return this.#resume(call, attemptsJson ? (parseStored(attemptsJson) as SavedAttempts) : undefined);
    }
    await this.#prepare(name);
    const work = async (): Promise<string> => {
      if (failureJson === '') warnOnce(this.port, 'step repeated', repeatWarning(name));
      const outcome = await this.#execute(call, this.job.attempts + 1);
      if (typeof outcome === 'string') return outcome;
      this.#reserveTurn(call);
      if (!this.#throwers.has(outcome.thrown)) this.#throwers.set(outcome.thrown, name);
      throw outcome.thrown;
    };
    // The enclosing step repeats this one in its next attempt.
    return runningStep()!.innerNames ? work() : this.#failures.run(name, failure, work);
  }

  async #prepare(name: string): Promise<void> {
    await this.commitFailures(name);
    await this.port.call('confirmLease', { starting: name });
    this.port.signals.signal.throwIfAborted();
  }

  /** Continues a step that has its own attempts. */
  #resume(call: Call, state: SavedAttempts | undefined): Progress | Promise<Progress> {
    const { now, starts } = this.log.facts;
    // Only an operator's retry resets the number of starts.
    const isRevived = state?.final === true && !state.locked && starts <= state.starts!;
    const isDue = state === undefined || isRevived || (!state.final && state.until! <= now);
    return isDue ? this.#attempt(call, isRevived ? 0 : (state?.failed ?? 0)) : () => this.#afterFailure(call, state);
  }

  /** An error of orchd itself must not pass for the step's failure, so it stops the delivery without reaching the handler. */
  async #attempt(call: Call, failed: number): Promise<Progress> {
    const { name } = call;
    const { signals } = this.port;
    const innerNames = (runningStep()!.innerNames = []);
    try {
      if (failed === 0 && this.log.get('attempts', name)) await this.log.save('attempts', name, undefined);
      await this.#prepare(name);
      const outcome = await this.#execute(call, failed + 1, call.options?.timeoutMs ?? this.log.facts.steps?.timeoutMs);
      if (typeof outcome === 'string') return outcome;
      const { thrown } = outcome;
      this.log.free(innerNames);
      signals.signal.throwIfAborted();
      if (this.log.unsavable && causesOf(thrown).includes(this.log.unsavable)) throw this.log.unsavable;
      // Applications close their connections during a shutdown, so a failure at that time says nothing about the step.
      const requested = outcomeOf(thrown) ?? (signals.isDraining ? INTERRUPTED : null);
      if (requested && requested.verb !== 'discard') return () => this.#stop(name, thrown, requested);
      const state = await this.port.call('failStep', this.#failedAttempt(call, failed + 1, thrown));
      await this.log.save('attempts', name, state);
      return () => this.#afterFailure(call, state);
    } catch (error) {
      signals.signal.throwIfAborted();
      return () => this.#stop(name, error, outcomeOf(error));
    }
  }

  /** Waits for the next attempt and runs it, or throws the final error. */
  async #afterFailure(call: Call, state: SavedAttempts): Promise<Progress> {
    const { name } = call;
    if (state.final) {
      await this.scheduler.pause({ name, rank: 'failure', order: call.number, ask: () => Promise.resolve(false) });
      const error = savedError(state.error);
      this.#finals.set(error, { name, state });
      throw error;
    }
    const ask = (): Promise<boolean> => this.port.call('wait', { kind: 'attempts', name, ms: 0, state });
    await this.scheduler.pause({ name, rank: 'backoff', order: state.until!, ask });
    return this.scheduler.track(() => this.#inTurn(call, () => this.#attempt(call, state.failed)));
  }

  /** Settles the job as if the handler had thrown, once the other steps have saved their values. It always rejects. */
  async #stop(name: string, thrown: unknown, outcome: HandlerOutcome | null): Promise<never> {
    const ask = (): Promise<boolean> => this.port.call('stop', { message: failureText(thrown, MAX_MESSAGE_LENGTH), outcome });
    await this.scheduler.pause({ name, rank: 'stop', order: STOPS.indexOf(outcome?.verb), ask });
    throw thrown;
  }

  #failedAttempt({ name, options }: Call, failed: number, thrown: unknown): FailedAttempt {
    const error = errorFields(thrown);
    let backoff = options?.backoff;
    // A function cannot leave its thread, so it is called here.
    if (typeof backoff?.delayMs === 'function') {
      const { delayMs } = backoff;
      const delayOf = (): number => delayMs(failed, thrown instanceof Error ? thrown : savedError(error), this.job);
      backoff = { ...backoff, delayMs: failed >= (options?.maxAttempts ?? Infinity) ? 0 : this.#checkedDelay(delayOf) };
    }
    const isDiscarded = outcomeOf(thrown) !== null;
    const attempt = { name, failed, error, text: failureText(thrown, MAX_MESSAGE_LENGTH), isDiscarded, backoff };
    return Object.defineProperty({ ...attempt, maxAttempts: options?.maxAttempts }, 'thrown', { value: thrown });
  }

  #checkedDelay(delayOf: () => number): number | undefined {
    try {
      return checkedDelay(delayOf());
    } catch (error) {
      reportLoss(this.port, `a step's backoff.delayMs failed, so the default applies: ${failureText(error, MAX_MESSAGE_LENGTH)}`);
      return undefined;
    }
  }

  /** Calls the step's function, and resolves with the JSON of the saved value or with what the function threw. */
  async #execute(call: Call, attempt: number, timeoutMs = 0): Promise<string | { thrown: unknown }> {
    let isInTransaction = false;
    const save = (value: unknown, transaction?: AnyTransaction): Promise<string> => {
      this.#reserveTurn(call);
      return this.log.save('step', call.name, value, transaction);
    };
    const complete: StepAttempt['complete'] = async ({ transaction, result }) => {
      if (transaction === undefined) throw invalidArgument('transaction', 'is missing. Without one, return the value from the step');
      await save(result, transaction);
      isInTransaction = true;
    };
    let outcome: { value: unknown } | { thrown: unknown };
    try {
      outcome = { value: await withTimeout(this.port, timeoutMs, (signal) => call.run({ complete, attempt, signal })) };
    } catch (thrown) {
      outcome = { thrown };
    }
    try {
      if (!isInTransaction) return 'value' in outcome ? await save(outcome.value) : outcome;
      // A commit can succeed although its reply is lost, and a function can return after a rollback.
      const committed = await this.log.reread('step', call.name);
      return (
        committed ?? ('thrown' in outcome ? outcome : { thrown: new Error(`the transaction of step '${call.name}' was not committed`) })
      );
    } finally {
      if (this.log.get('step', call.name) === undefined) void handled(this.port.call('leaveStep', { name: call.name }));
    }
  }

  #reserveTurn(call: Call): void {
    const { name, depth, isReplayed } = call;
    const order = (this.#orders[depth] ??= new OutcomeOrder());
    call.turn ??= order.reserve(isReplayed ? (this.log.places.get(name)?.turn ?? 0) : this.log.place(name, depth > 0));
  }

  /** Holds back the outcome of `work` until it is its turn. */
  async #inTurn(call: Call, work: () => Promise<Progress>): Promise<Progress> {
    try {
      return await work();
    } finally {
      const { turn, depth } = call;
      call.turn = undefined;
      if (turn && this.isAlone() && !call.isReplayed) this.#orders[depth]!.skip(turn);
      else if (turn) await this.#orders[depth]!.wait(turn);
    }
  }
}

/** Calls `run` with a signal that fires after the timeout, if there is one, or when `ctx.signal` does. */
async function withTimeout(port: ContextPort, timeoutMs: number, run: (signal: AbortSignal) => unknown): Promise<unknown> {
  if (timeoutMs === 0) return run(port.signals.signal);
  const timeout = new AbortController();
  const reason = savedError({ name: 'TimeoutError', message: `took longer than ${timeoutMs} ms (timeoutMs of the step)` });
  const cancel = port.setTimer(timeoutMs, () => timeout.abort(reason));
  try {
    return await run(AbortSignal.any([port.signals.signal, timeout.signal]));
  } catch (error) {
    throw causesOf(error).includes(reason) ? reason : error;
  } finally {
    cancel();
  }
}

function repeatWarning(name: string): string {
  return (
    `step '${name}' runs again, although the handler had moved on after its failure. If a later step has undone its work, both take effect. ` +
    'Give the step maxAttempts, so that the handler sees only a final failure'
  );
}

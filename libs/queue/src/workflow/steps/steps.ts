import type { AnyTransaction } from '@orchd/storage/core';
import { fatal, invalidArgument, runAgain, savedError } from '../../handler/context-errors.js';
import { causesOf, failureText } from '../../handler/failure-text.js';
import { asksForDelivery, isDeliberate, outcomeOf, type HandlerOutcome } from '../../handler/handler-outcome.js';
import { resultOf } from '../../handler/returned-value.js';
import type { StepOptions } from '../../handler/step-options.js';
import type { Job } from '../../job/job.js';
import type { SavedAttempts, SavedFailure } from '../saved/step-format.js';
import { failedStepMessage } from '../saved/stored-messages.js';
import { isReactingTo } from '../abort-reactions.js';
import { assertStepOutsideTransaction } from '../ambient-transaction.js';
import { MAX_MESSAGE_LENGTH, warnOnce, type ContextPort } from '../context-port.js';
import { FailureResponses } from './failure-responses.js';
import type { History } from '../history.js';
import { interruptionOf, warnOfLateValue } from './late-values.js';
import type { Turn } from '../outcome-order.js';
import type { Answer } from '../pause-order.js';
import type { Call } from '../pending-calls.js';
import { RunningSteps } from './running-steps.js';
import { runningStep } from '../step-frame.js';
import { handled, type StepScheduler } from '../step-scheduler.js';
import {
  failedAttempt,
  optionsOf,
  runAndSave,
  throwIfCutShort,
  withSignal,
  type AttemptOutcome,
  type StepFunction,
} from './step-attempt.js';
import type { StepLog } from '../step-log.js';
import { StepTimeout } from './step-timeout.js';
import type { Waits } from '../waits/waits.js';

const INTERRUPTED: HandlerOutcome = { verb: 'snooze', inMs: 0, isInterrupted: true };

/** One call of `ctx.step`. */
interface StepCall extends Call {
  readonly run: StepFunction;
  /** It is set if the step has to run and has its own attempts. */
  options?: StepOptions;
  /** Its place among the outcomes of its siblings. It is reserved just before the outcome is saved. */
  turn?: Turn;
  isReplayed?: boolean;
}

/** The JSON of a step's value, or the pause that the step needs next. A pause cannot start while its step counts as running. */
type Progress = string | (() => Promise<Progress>);

/** Runs the steps of one delivery (ADR 0026). A step with its own attempts shows the handler only a final failure. */
export class Steps {
  /** Set once `stopBetweenSteps` has kept a step from starting. It rejects when the running steps are saved and the job is released. */
  stopped: Promise<never> | null = null;
  readonly responses: FailureResponses;
  /** For each error, the name of the innermost step that has thrown it. */
  readonly #throwers = new Map<unknown, string>();
  readonly #running: RunningSteps;
  #hasRunStep = false;
  /** Whether the last step has saved its value without a look at the waits. The next step then starts with one. */
  #hasSkippedLook = false;
  /** Set once the handler has thrown. */
  #refusal: Error | undefined;

  constructor(
    private readonly port: ContextPort,
    private readonly job: Job,
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
    private readonly history: History,
    private readonly waits: Waits,
  ) {
    this.#running = new RunningSteps(port);
    this.responses = new FailureResponses(port, job, log, scheduler.calls);
  }

  /** Resolves with the JSON of the step's value. */
  async run(entered: Call, run: StepFunction, options: StepOptions | undefined): Promise<string> {
    const call = Object.assign(entered, { run });
    let progress = await this.log.named('step', call.name, (saved) => this.#inTurn(call, () => this.#start(call, saved, options)));
    while (typeof progress !== 'string') progress = await progress();
    return progress;
  }

  /** Whether the error is the failure of a step's function, in this delivery or an earlier one. */
  isFailure(error: unknown): boolean {
    if (this.#throwers.has(error)) return error !== this.log.unsavable;
    return this.history.failedStep(error) !== undefined || this.history.plainFailures.isReplayed(error);
  }

  /** Call this when the handler has returned, after which no failure can reach it. */
  stopWaiting(): void {
    this.#running.stop();
  }

  /** Call this when the handler has thrown. It waits for the running steps, and rejects those whose function has not started. */
  finishRunning(refusal: Error): Promise<void> {
    this.#refusal = refusal;
    return this.#running.finished();
  }

  /**
   * Resolves with the error to settle the job with, now that the handler has thrown.
   *
   * @param isReaction whether the handler has thrown straight after an outcome
   */
  async unwind(thrown: unknown, isReaction: boolean): Promise<unknown> {
    const thrower = causesOf(thrown).flatMap((cause) => this.#throwers.get(cause) ?? [])[0];
    if (thrower !== undefined) void handled(this.port.call('blameStep', { name: thrower }));
    const note = this.history.replayNote(thrown);
    if (note !== undefined) await this.port.call('noteReplay', { note });
    const name = this.history.failedStep(thrown);
    let death = name === undefined ? await this.responses.finalize(thrown) : undefined;
    if (isReaction && !this.#hasRunStep) death ??= await this.responses.stopIdleSnoozes(thrown);
    if (death) return death;
    if (name === undefined || asksForDelivery(thrown)) return this.history.plainFailures.unwind(thrown);
    const state = this.log.value<SavedAttempts>('attempts', name)!;
    if (this.history.isRevived(state, true)) return this.log.save('attempts', name, undefined).then(() => runAgain(name));
    const error = new Error(failedStepMessage(name, state.failed), { cause: thrown });
    return fatal(error, state.deliberate ?? isDeliberate(thrown));
  }

  /** A saved outcome is replayed before the arguments are checked, because they may no longer be valid (W3). */
  async #start(call: StepCall, saved: string | undefined, given: StepOptions | undefined): Promise<Progress> {
    const { name } = call;
    const failure = this.log.value<SavedFailure>('failure', name);
    call.isReplayed = saved !== undefined || this.history.plainFailures.willReplay(name, failure);
    if (call.depth === 0) this.waits.replay.stepStarted(call);
    if (call.isReplayed) this.#reserveTurn(call);
    else this.waits.replay.advance();
    if (saved !== undefined) return this.history.commit(name).then(() => saved);
    const state = call.depth === 0 ? this.log.value<SavedAttempts>('attempts', name) : undefined;
    // A failure that has become final only after the handler had received it keeps its turn, or the replay could take another path.
    if (state?.locked && call.isReplayed) return this.history.throwFailure(call, state);
    if (state?.final && !this.history.isRevived(state, false)) return () => this.#afterFailure(call, state);

    if (typeof call.run !== 'function') throw invalidArgument('run', `must be a function (in step '${name}')`);
    if (!call.isReplayed) assertStepOutsideTransaction(name);
    const options = optionsOf(this.port, call, given, state !== undefined);
    // What a step has saved decides which rules it follows, so that a deploy cannot change them halfway.
    if (!state && (failure || !options)) return this.#runWithoutAttempts(call, failure);
    call.options = options;
    if (!state || state.final) return this.#attempt(call, 0);
    return !state.isOpen && state.until! <= this.log.facts.now ? this.#attempt(call, state.failed) : () => this.#afterFailure(call, state);
  }

  async #runWithoutAttempts(call: StepCall, failure: SavedFailure | undefined): Promise<Progress> {
    const { name } = call;
    const frame = runningStep()!;
    await this.history.commit(name);
    if (!call.isReplayed && this.#mustNotStart(call)) return this.#stopBefore(call);
    const work = async (): Promise<string> => {
      if (this.log.get('failure', name) === '') warnOnce(this.port, 'step repeated', repeatWarning(name));
      const outcome = await this.#execute(call, this.job.attempts + 1);
      if (typeof outcome === 'string') return outcome;
      // A failure counts from now, so that no wait starts its branch while the failure is on its way.
      if (call.depth === 0) this.scheduler.calls.received.setbacks++;
      await this.#letWaitsOvertake(call);
      this.#reserveTurn(call);
      this.history.orderAt(call.depth).stall(call.turn!);
      if (!this.#throwers.has(outcome.thrown)) this.#throwers.set(outcome.thrown, name);
      // The failure keeps its turn while it waits, so a race has the same winner as in a replay. Waiting only for the handler to throw would
      // be too late, because a `finally` block may abort the other steps, which would then save half of their values.
      this.#running.delete(frame);
      // The earlier outcomes can start further steps. After a crash, those may have been running already.
      if (call.depth === 0 && !this.scheduler.isAlone) await this.history.orderAt(0).quiet();
      await this.#running.finished(frame.outer);
      throw outcome.thrown;
    };
    // The enclosing step repeats this one in its next attempt.
    return frame.innerNames ? work() : this.history.plainFailures.run(name, failure, work);
  }

  /** An error of orchd itself must not pass for the step's failure, so it stops the delivery without reaching the handler (W1). */
  async #attempt(call: StepCall, failed: number): Promise<Progress> {
    const { name } = call;
    const { port, log } = this;
    const innerNames = (runningStep()!.innerNames = []);
    try {
      if (failed === 0 && log.get('attempts', name)) await log.save('attempts', name, undefined);
      await this.history.commit(name);
      if (this.#mustNotStart(call)) return this.#stopBefore(call);
      const outcome = await this.#execute(call, failed + 1);
      if (typeof outcome === 'string') return outcome;
      const { thrown } = outcome;
      log.free(innerNames);
      port.signals.signal.throwIfAborted();
      if (log.unsavable && causesOf(thrown).includes(log.unsavable)) throw log.unsavable;
      // Applications close their connections during a shutdown, so a failure at that time says nothing about the step.
      const requested = outcomeOf(thrown) ?? (port.signals.isDraining ? INTERRUPTED : null);
      if (requested === INTERRUPTED && port.workflow.stopBetweenSteps) warnOnce(port, 'step interrupted', shutdownWarning(name, thrown));
      if (requested && requested.verb !== 'discard') return () => this.scheduler.stop(call, thrown, requested);
      const attempt = failedAttempt(port, this.job, { ...call.options, name, failed: failed + 1 }, thrown);
      const state = log.stamped(await port.call('failStep', attempt));
      if (state.final) this.scheduler.calls.received.setbacks++;
      await log.save('attempts', name, state);
      await this.#letWaitsOvertake(call);
      return () => this.#afterFailure(call, state);
    } catch (error) {
      port.signals.signal.throwIfAborted();
      return () => this.scheduler.stop(call, error);
    }
  }

  /** An inner step still starts, or its outer step would run again. After the handler has returned, the job can no longer be released. */
  #mustNotStart({ depth }: StepCall): boolean {
    const { workflow, signals, hasReturned } = this.port;
    return workflow.stopBetweenSteps === true && signals.isDraining && depth === 0 && !hasReturned;
  }

  #stopBefore(call: StepCall): Progress {
    if (!this.#hasRunStep) warnOnce(this.port, 'no step started', standstillWarning(call.name));
    const stopped = (this.stopped ??= handled(this.scheduler.stop(call, this.port.signals.shutdown.reason)));
    return () => stopped;
  }

  /** Waits for the next attempt and runs it, or throws the final error. */
  async #afterFailure(call: StepCall, state: SavedAttempts): Promise<Progress> {
    if (state.final) return this.history.deliverFailure(call, state);
    const { overtaking } = this.waits;
    const ask = async (): Promise<Answer> => {
      if (await overtaking.overtake()) return 'undecided';
      return (await this.port.call('backOff', { name: call.name, state, others: overtaking.nextToBackoff() })) ? 'released' : call;
    };
    await this.scheduler.pause({ call, rank: 'backoff', order: state.until!, ask });
    return this.scheduler.track(() => this.#inTurn(call, () => this.#attempt(call, state.failed)));
  }

  async #execute(call: StepCall, attempt: number): Promise<AttemptOutcome> {
    const { name, options: { timeoutMs = 0 } = {} } = call;
    const { port, log } = this;
    const frame = runningStep()!;
    // An inner step must not start with half of its input, because the next attempt would skip it.
    frame.timeout?.throwIfCutShort();
    if (frame.outer?.port === port) throwIfCutShort(frame.outer);
    this.#hasRunStep = true;
    const { readsOutsideSteps } = port.signals;
    const save = async (value: unknown, transaction?: AnyTransaction): Promise<string> => {
      // A step that listens may have returned early because of a cancellation, and a retry of the job would then skip its work.
      const isReacting = port.signals.hasReadContextSignal && isReactingTo(port.signals.signal);
      const listens = frame.hasReadSignal === true || port.signals.readsOutsideSteps > readsOutsideSteps || isReacting;
      if (listens && port.signals.forSteps.aborted) throw transaction === undefined ? port.signals.forSteps.reason : leaseLost(name);
      const interruption = interruptionOf(frame);
      for (const write of frame.beforeSave.splice(0)) await write();
      // An open transaction may hold the connection or the lock that a look would need.
      const look = transaction === undefined ? this.#letWaitsOvertake(call) : undefined;
      if (look) await look;
      if (call.depth === 0) this.#hasSkippedLook = transaction !== undefined;
      this.#reserveTurn(call);
      const json = await log.save('step', name, value, transaction);
      if (interruption) warnOfLateValue(port, `step '${name}' returned`, interruption);
      return json;
    };
    if (call.depth === 0) this.waits.overtaking.watch(1);
    try {
      if (this.#hasSkippedLook) await this.#letWaitsOvertake(call);
      do await port.call('startStep', { name, timeoutMs, isNested: call.depth > 0 });
      while (port.isStartOverdue);
      port.signals.throwIfStopped(call.depth > 0);
      if (this.#refusal && call.depth === 0) throw this.#refusal;
      return await runAndSave(name, frame, { save, reread: () => log.reread('step', name) }, (complete) => {
        const run = (signal: AbortSignal): unknown => {
          const step = withSignal({ complete, attempt }, signal, frame);
          return resultOf(call.run(step), step);
        };
        return timeoutMs === 0 ? run(port.signals.forSteps) : (frame.timeout = new StepTimeout(frame, timeoutMs)).run(run);
      });
    } finally {
      if (call.depth === 0) this.waits.overtaking.watch(-1);
      if (log.get('step', name) === undefined) void handled(port.call('leaveStep', { name }));
    }
  }

  /** A wait that is satisfied by now goes before the outcome of the step. */
  #letWaitsOvertake({ depth, turn }: StepCall): Promise<unknown> | undefined {
    return depth === 0 && !turn ? this.waits.overtaking.overtakeIfPossible() : undefined;
  }

  #reserveTurn(call: StepCall): void {
    const { name, depth, isReplayed } = call;
    call.turn ??= this.history
      .orderAt(depth)
      .reserve(isReplayed ? (this.log.places.get(name)?.turn ?? 0) : this.log.place(name, depth > 0));
    this.waits.replay.advance();
  }

  /** Holds back the outcome of `work` until it is its turn. */
  async #inTurn(call: StepCall, work: () => Promise<Progress>): Promise<Progress> {
    const frame = runningStep()!;
    this.#running.add(frame, call);
    try {
      return await work();
    } finally {
      this.#running.delete(frame);
      const { turn, depth } = call;
      call.turn = undefined;
      if (turn && this.scheduler.isAlone && !call.isReplayed) this.history.orderAt(depth).skip(turn);
      else if (turn) await this.history.orderAt(depth).wait(turn);
    }
  }
}

function leaseLost(name: string): Error {
  return savedError({ name: 'OrchdError', code: 'lease_lost', message: `step '${name}' was stopped, so it cannot be completed` });
}

function shutdownWarning(name: string, thrown: unknown): string {
  return `step '${name}' failed during shutdown and will run again without using an attempt: ${failureText(thrown, MAX_MESSAGE_LENGTH)}`;
}

function standstillWarning(name: string): string {
  return (
    `the shutdown began before step '${name}' could start, so this delivery has run no step. ` +
    'If that happens every time, move the slow code before that step into a step of its own'
  );
}

function repeatWarning(name: string): string {
  return (
    `step '${name}' runs again, although the handler had moved on after its failure. If a later step has undone its work, both take effect. ` +
    'Give the step maxAttempts, so that the handler sees only a final failure, and undo work in onCancel with cancelOnFailure'
  );
}

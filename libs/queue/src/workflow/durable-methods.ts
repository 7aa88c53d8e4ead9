import type { AnyTransaction, TransactionOption } from '@orchd/storage/core';
import { invalidArgument, strictJson } from '../handler/context-errors.js';
import type { ChildOutcomes, SignalDefinition, SignalOutcome, StepAttempt, WorkflowContext } from '../handler/durable-context.js';
import { failureText } from '../handler/failure-text.js';
import type { JobContext } from '../handler/job-context.js';
import type { Eventual } from '../handler/observable.js';
import type { StepOptions } from '../handler/step-options.js';
import { checkInteger, MAX_WAIT_MS, namesWithValues } from '../mistakes/plain-checks.js';
import { readWaitTime, type WaitTime } from '../job/instant.js';
import type { StepValue } from '../job/job-types.js';
import type { Job } from '../job/job.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import { savedValue, type SignalState, type WaitState } from './saved/step-format.js';
import { reportLoss, RETRIED_CHILDREN, type ContextPort } from './context-port.js';
import { assertSaveOutsideTransaction } from './ambient-transaction.js';
import { childOutcomes, type ChildRequests } from './waits/children.js';
import { FanOut } from './waits/fan-out.js';
import { History } from './history.js';
import { pseudoCall, type Call } from './pending-calls.js';
import { Races } from './waits/races.js';
import { runningStep } from './step-frame.js';
import { handled, StepScheduler } from './step-scheduler.js';
import { listed } from './shape-warnings.js';
import { StepLog } from './step-log.js';
import { Steps } from './steps/steps.js';
import { Waits } from './waits/waits.js';
import { WorkflowExit } from './workflow-exit.js';

const CURSOR = 'cursor';
const RACE = pseudoCall('sleep', 'race');
/** A message and the names of its job must fit in one broadcast. */
const MAX_MESSAGE_BYTES = 4096;
const MAX_REASON_LENGTH = 500;

type ChildrenOptions = NonNullable<Parameters<WorkflowContext['children']>[2]>;
interface SignalOptions {
  readonly timeoutMs?: number;
  readonly signal?: string | SignalDefinition;
}

/** The durable methods of `WorkflowContext`, for one delivery. They run where the handler runs, and use the storage through the port. */
export class DurableMethods implements Omit<WorkflowContext, keyof JobContext | 'complete'> {
  readonly #scheduler: StepScheduler;
  readonly #log: StepLog;
  readonly #history: History;
  readonly #steps: Steps;
  readonly #fanOut: FanOut;
  readonly #waits: Waits;
  readonly #races: Races;
  readonly #exit: WorkflowExit;
  /** Cursors are saved one at a time, so that a retried write cannot replace a newer one. */
  #lastSave: Promise<unknown> = Promise.resolve();
  #isCursorInDoubt = false;
  #hasDroppedMessage = false;

  constructor(
    private readonly port: ContextPort,
    job: Job,
  ) {
    const scheduler = (this.#scheduler = new StepScheduler(port));
    this.#log = new StepLog(port, scheduler, job.cleanUp !== undefined);
    this.#history = new History(port, job, this.#log, scheduler);
    this.#fanOut = new FanOut(port, job, this.#log, scheduler, this.#history);
    this.#waits = new Waits(port, job, this.#log, scheduler, this.#history);
    this.#steps = new Steps(port, job, this.#log, scheduler, this.#history, this.#waits);
    this.#races = new Races(scheduler, this.#waits, this.#steps.responses);
    port.exit = this.#exit = new WorkflowExit(port, scheduler, this.#steps, this.#waits);
  }

  /** Whether a shutdown has kept a step from starting, or the job is about to be released. */
  get isStopped(): boolean {
    return this.#steps.stopped !== null || this.#waits.busy.release !== undefined;
  }

  readonly step = <T>(name: string, run: (step: StepAttempt) => Eventual<T>, options?: StepOptions): Promise<StepValue<T>> => {
    const call = this.#scheduler.enter('step', name);
    const outcome = this.#settle(call, async () => savedValue(await this.#steps.run(call, run, options)) as StepValue<T>);
    return this.#races.admit(call, outcome);
  };

  readonly stepValue = async (name: string): Promise<unknown> => {
    if (typeof name !== 'string') throw invalidArgument('name', 'must be the name of a step');
    await this.#history.read(() => this.#log.load());
    const json = this.#log.get('step', name);
    return json === '' || savedValue(json);
  };

  readonly version = async (version: number): Promise<number> => {
    checkInteger('version', version ?? null, 1, Number.MAX_SAFE_INTEGER);
    const { version: declared = Infinity } = this.port.workflow;
    if (version > declared) throw invalidArgument('version', `is ${version}, but the handler's option version is only ${declared}`);
    const pending = this.#scheduler.calls.awaited();
    if (pending.length > 0) {
      // A replay is faster than the first run, so the loser of a race may be pending only this time.
      await this.#log.load();
      if (this.#log.get('version', String(version)) === undefined)
        throw invalidArgument('version', `cannot be read while ${listed(pending)} is pending`);
    }
    const called = new Set(this.#log.called);
    return this.#scheduler.track(() => this.#history.version(version, called));
  };

  readonly save = (cursor: unknown, options?: TransactionOption<AnyTransaction>): Promise<void> => {
    const previous = this.#lastSave;
    this.#waits.busy.moved();
    const saving = this.#scheduler.track(async () => {
      await previous;
      const unknown = namesWithValues(options ?? {}).find((name) => name !== 'transaction');
      if (unknown !== undefined) throw invalidArgument(unknown, 'is not an option of ctx.save');
      if (options?.transaction === undefined) assertSaveOutsideTransaction();
      await this.#history.commit();
      await this.#log.save('cursor', CURSOR, cursor, options?.transaction);
      this.#isCursorInDoubt = options?.transaction !== undefined;
      if (this.port.signals.protectsSteps) this.port.signals.signal.throwIfAborted();
    });
    this.#lastSave = saving.catch(() => undefined);
    return saving;
  };

  readonly cursor = async <T>(): Promise<T | undefined> => {
    if (this.port.signals.protectsSteps) await this.port.call('startLoop', {});
    await this.#lastSave;
    await this.#log.load();
    return savedValue(this.#isCursorInDoubt ? await this.#log.reread('cursor', CURSOR) : this.#log.get('cursor', CURSOR)) as T | undefined;
  };

  readonly sleep = (name: string, time: WaitTime): Promise<void> => this.#wait('sleep', name, (call) => this.#sleep(call, time));

  readonly children = ((name: string, requests: ChildRequests, options?: ChildrenOptions) => {
    const outcomes = this.#wait('children', name, (call) => this.#children(call, requests, options ?? {}));
    return Object.assign(outcomes, { results: () => handled(outcomes.then((children) => children.results())) });
  }) as WorkflowContext['children'];

  readonly waitForSignal = ((wait: string | SignalDefinition, options?: SignalOptions) =>
    this.#wait('signal', isDefinition(wait) ? wait.name : wait, (call) =>
      this.#waitForSignal(call, wait, options ?? {}),
    )) as WorkflowContext['waitForSignal'];

  readonly race = ((waits: readonly object[]) => {
    try {
      return handled(this.#races.race(waits));
    } catch (error) {
      return handled(this.#scheduler.withhold({ ...RACE, depth: runningStep() ? 1 : 0 }, error));
    }
  }) as WorkflowContext['race'];

  readonly outcomes = (() =>
    childOutcomes(this.port, this.#history, null, { wait: () => this.#waitForRetriedChildren() })) as WorkflowContext['outcomes'];

  readonly send = (message: unknown): void => {
    try {
      // Messages may be lost, so this one is dropped if the delivery has finished.
      this.port.call('send', { json: messageJson(message) }).catch(() => undefined);
    } catch (error) {
      if (!this.#hasDroppedMessage) reportLoss(this.port, `ctx.send dropped a message: ${failureText(error, MAX_REASON_LENGTH)}`);
      this.#hasDroppedMessage = true;
    }
  };

  #wait<T>(kind: Call['kind'], name: string, work: (call: Call) => Promise<T>): Promise<T> {
    const call = this.#scheduler.enter(kind, name);
    return this.#races.admit(call, this.#settle(call, work));
  }

  /** Once the handler has returned, a call that fails never settles. Nothing could handle its rejection, so the process would exit. */
  #settle<T>(call: Call, work: (call: Call) => Promise<T>): Promise<T> {
    this.#waits.busy.moved(call);
    const settle = async (): Promise<T> => {
      try {
        const value = await work(call).catch((error: unknown) => {
          if (!this.#steps.isFailure(error)) return this.#scheduler.withhold(call, error);
          this.#steps.responses.failed(call, error);
          if (call.depth === 0) this.#scheduler.calls.received.setbacks++;
          throw error;
        });
        // A call that outlasts the handler was not its response to a failure.
        if (!this.#exit.hasFinished) this.#steps.responses.succeeded(call);
        return value;
      } catch (error) {
        if (!this.port.hasReturned) throw error;
      } finally {
        this.#scheduler.calls.leave(call);
        this.#waits.replay.advance();
      }
      return new Promise(() => undefined);
    };
    return handled(settle());
  }

  async #sleep(call: Call, time: WaitTime): Promise<void> {
    const { name } = call;
    if (typeof name === 'number' && time === undefined)
      throw invalidArgument('name', `is missing. Write ctx.sleep('name', ${String(name)})`);
    const state = this.#log.stamped(await this.#log.named('sleep', name, stateOf));
    const { now } = this.#log.facts;
    const end = readWaitTime('time', time, now);
    if (typeof end !== 'number' && end.at - now > MAX_WAIT_MS) throw invalidArgument('time', 'must be within 100 years');
    if (state.until === undefined) rejectTimestamp('time', time, 'To sleep until that time, pass a Date');
    // A time in the past stays the deadline, so that a signal which came after it cannot win a race.
    await this.#waits.wait(call, typeof end === 'number' ? durationOf('time', end) : end, state);
  }

  async #waitForSignal(call: Call, wait: string | SignalDefinition, options: SignalOptions): Promise<SignalOutcome> {
    if (typeof options !== 'object') throw invalidArgument('options', 'must be { timeoutMs, signal }');
    const { timeoutMs, signal = wait, ...others } = options;
    for (const option in others) throw invalidArgument(option, 'is not an option of ctx.waitForSignal');
    if (signal !== wait && isDefinition(wait))
      throw invalidArgument('signal', 'cannot be combined with a definition as the first argument');
    if (signal !== wait && typeof signal !== 'string' && !isDefinition(signal))
      throw invalidArgument('signal', 'must be the name of a signal or its definition, not an AbortSignal or another value');
    const ms = timeoutMs === undefined ? undefined : durationOf('timeoutMs', timeoutMs);
    const { name, schema }: SignalDefinition = isDefinition(signal) ? signal : { name: signal };
    const state = await this.#log.named('signal', call.name, () => this.#log.value<SignalState>('signal', call.name));
    if (state?.until === undefined && state?.seq === undefined) rejectTimestamp('timeoutMs', ms);
    return (await this.#waits.wait(call, ms, this.#log.stamped({ ...state, signal: name }), schema))!;
  }

  async #children(call: Call, requests: ChildRequests, options: ChildrenOptions): Promise<ChildOutcomes> {
    const { name } = call;
    if (typeof options !== 'object') throw invalidArgument('options', 'must be { timeoutMs, inheritMeta }');
    const { timeoutMs = MAX_WAIT_MS, inheritMeta = false, ...others } = options;
    for (const option in others) throw invalidArgument(option, 'is not an option of ctx.children');
    if (typeof inheritMeta !== 'boolean') throw invalidArgument('inheritMeta', 'must be true or false');
    const ms = durationOf('timeoutMs', timeoutMs);
    const state = await this.#log.named('children', name, (saved) => {
      if (!saved) rejectTimestamp('timeoutMs', ms);
      return this.#fanOut.enqueue(name, requests, stateOf(saved), inheritMeta);
    });
    if ('retryInMs' in state)
      return this.#scheduler.stop(call, new Error('the storage is full'), { verb: 'snooze', inMs: state.retryInMs, wait: state.wait });
    if ('error' in state) return this.#history.deliverFailure(call, state);
    await this.#waits.wait(call, ms, state);
    return childOutcomes(this.port, this.#history, name, { hold: (page) => this.#waits.holdFailure(call, page) });
  }

  /** The storage does not make a parent wait again once it has been woken (R23), so the parent has to ask for that. */
  async #waitForRetriedChildren(): Promise<void> {
    if (runningStep() || !(await this.#history.read(() => this.port.call('hasRetriedChildren', {})))) return;
    await this.#wait('children', RETRIED_CHILDREN, async (call) => {
      const { name } = call;
      await this.#log.load();
      const state = stateOf(this.#log.get('children', name));
      // These children are open again, whenever they had finished before.
      await this.#waits.wait(call, MAX_WAIT_MS, { ...state, place: undefined });
    });
  }
}

function isDefinition(signal: unknown): signal is SignalDefinition {
  return typeof signal === 'object' && typeof (signal as SignalDefinition | null)?.name === 'string';
}

function messageJson(message: unknown): string {
  const json = strictJson(message, 'message') || 'null';
  if (Buffer.byteLength(json) > MAX_MESSAGE_BYTES) throw invalidArgument('message', `must not exceed ${MAX_MESSAGE_BYTES} bytes of JSON`);
  return json;
}

function stateOf(json: string | undefined): WaitState {
  return savedValue(json) ?? {};
}

/** Like `SnoozeJob`, this rounds up and treats a negative duration as 0, because durations are often computed from a date. */
function durationOf(field: string, ms: number): number {
  if (!Number.isFinite(ms) || ms > MAX_WAIT_MS) throw invalidArgument(field, `must be a finite number up to ${MAX_WAIT_MS}`);
  return Math.max(0, Math.ceil(ms));
}

import type { AnyTransaction, TransactionOption } from '@orchd/storage/core';
import { invalidArgument, strictJson, waitCall } from '../../handler/context-errors.js';
import type {
  ChildOutcomes,
  DurableContext,
  SignalDefinition,
  SignalOutcome,
  StepAttempt,
  WorkflowContext,
} from '../../handler/durable-context.js';
import { failureText } from '../../handler/failure-text.js';
import type { TransactionalContext } from '../../handler/handler.js';
import { checkInteger, MAX_WAIT_MS, type StepOptions } from '../../handler/step-options.js';
import { parsePayload, type Job } from '../../job/job.js';
import type { StepKind } from '../../saved/step-format.js';
import { reportLoss, RETRIED_CHILDREN, warnOnce, type ContextPort, type WaitState } from '../run/context-port.js';
import { batchesOf, childOutcomes, countOf, type ChildRequests } from './children.js';
import { handled, runningStep, Scheduler } from './scheduler.js';
import { SignalWaits } from './signal-waits.js';
import { StepLog } from './step-log.js';
import { Steps } from './steps.js';

const CURSOR = 'cursor';
/** A message and the names of its job must fit in one broadcast. */
const MAX_MESSAGE_BYTES = 4096;
const MAX_REASON_LENGTH = 500;
const MAX_LISTED_CALLS = 3;

type ChildrenOptions = NonNullable<Parameters<DurableContext['children']>[2]>;
interface SignalOptions {
  readonly timeoutMs?: number;
  readonly signal?: string | SignalDefinition;
}
/** A call of a step or a wait. `order` is its position among the calls of this delivery. */
interface Call {
  readonly kind: StepKind;
  readonly name: string;
  readonly order: number;
}

/** The durable methods of `WorkflowContext`, for one delivery. They run where the handler runs, and use the storage through the port. */
export class DurableMethods implements Omit<WorkflowContext, keyof TransactionalContext> {
  readonly #scheduler = new Scheduler();
  readonly #log: StepLog;
  readonly #steps: Steps;
  readonly #signals: SignalWaits;
  /** The calls that have not resolved or rejected yet. */
  readonly #pending = new Set<Call>();
  #calls = 0;
  /** Cursors are saved one at a time, so that a retried write cannot replace a newer one. */
  #lastSave: Promise<unknown> = Promise.resolve();
  #isCursorInDoubt = false;
  #hasDroppedMessage = false;

  constructor(
    private readonly port: ContextPort,
    job: Job,
  ) {
    this.#log = new StepLog(port, this.#scheduler);
    this.#steps = new Steps(port, job, this.#log, this.#scheduler, () => this.#pending.size === 1);
    this.#signals = new SignalWaits(port, this.#log);
    port.exit = {
      returned: () => this.#warnOfPending(),
      threw: async (thrown) => {
        // Branches of the handler that are still running must not start a step or a wait.
        this.#scheduler.close(new Error('the handler has already thrown'));
        // A job that was cancelled or taken from its worker has not failed, and keeps its failures as it keeps its steps.
        return port.signals.signal.aborted ? thrown : this.#steps.unwind(thrown);
      },
    };
  }

  readonly step = <T>(name: string, run: (step: StepAttempt) => T | PromiseLike<T>, options?: StepOptions): Promise<T> =>
    this.#call('step', name, async () => valueOf(await this.#steps.run(name, run, options)) as T);

  readonly version = async (version: number): Promise<number> => {
    checkInteger('version', version ?? null, 1, Number.MAX_SAFE_INTEGER);
    if (this.#pending.size > 0) throw invalidArgument('version', `cannot be read while ${this.#listPending()} is pending`);
    const name = String(version);
    const called = new Set(this.#log.called);
    return this.#scheduler.track(async () => {
      await this.#log.load();
      const saved = this.#log.get('version', name);
      return Number(saved ?? (await this.#log.save('version', name, this.#log.hasBeyond(called) ? version - 1 : version)));
    });
  };

  readonly save = (cursor: unknown, options?: TransactionOption<AnyTransaction>): Promise<void> => {
    if (Object.keys(options ?? {}).some((name) => name !== 'transaction')) {
      reportLoss(this.port, 'ctx.save ignored an option: it takes a cursor and { transaction }');
    }
    const previous = this.#lastSave;
    const saving = this.#scheduler.track(async () => {
      await previous;
      await this.#steps.lockFinalFailures();
      await this.#log.save('cursor', CURSOR, cursor, options?.transaction);
      this.#isCursorInDoubt = options?.transaction !== undefined;
    });
    this.#lastSave = saving.catch(() => undefined);
    return saving;
  };

  readonly cursor = async <T>(): Promise<T | undefined> => {
    await this.#lastSave;
    await this.#log.load();
    return valueOf(this.#isCursorInDoubt ? await this.#log.reread('cursor', CURSOR) : this.#log.get('cursor', CURSOR)) as T | undefined;
  };

  readonly sleep = (name: string, ms: number): Promise<void> => this.#call('sleep', name, (call) => this.#sleep(call, ms));

  readonly children = ((name: string, requests: ChildRequests, options?: ChildrenOptions) => {
    const outcomes = this.#call('children', name, (call) => this.#children(call, requests, options ?? {}));
    return Object.assign(outcomes, { results: () => handled(outcomes.then((children) => children.results())) });
  }) as WorkflowContext['children'];

  readonly waitForSignal = ((wait: string | SignalDefinition, options?: SignalOptions) =>
    this.#call('signal', isDefinition(wait) ? wait.name : wait, (call) =>
      this.#waitForSignal(call, wait, options ?? {}),
    )) as WorkflowContext['waitForSignal'];

  readonly outcomes = (() => childOutcomes(this.port, null, () => this.#waitForRetriedChildren())) as WorkflowContext['outcomes'];

  readonly send = (message: unknown): void => {
    try {
      // Messages may be lost, so this one is dropped if the delivery has finished.
      this.port.call('send', { json: messageJson(message) }).catch(() => undefined);
    } catch (error) {
      if (!this.#hasDroppedMessage) reportLoss(this.port, `ctx.send dropped a message: ${failureText(error, MAX_REASON_LENGTH)}`);
      this.#hasDroppedMessage = true;
    }
  };

  /** Once the handler has returned, a call that fails never settles. Nothing could handle its rejection, so the process would exit. */
  #call<T>(kind: StepKind, name: string, work: (call: Call) => Promise<T>): Promise<T> {
    const call = { kind, name, order: this.#calls++ };
    this.#pending.add(call);
    if (this.port.hasReturned) this.#warnOfPending();
    else if (kind !== 'step') this.#warnOfRacedSleep();
    const settle = async (): Promise<T> => {
      try {
        return await work(call);
      } catch (error) {
        if (!this.port.hasReturned) throw error;
      } finally {
        this.#pending.delete(call);
      }
      return new Promise(() => undefined);
    };
    return handled(settle());
  }

  #warnOfPending(): void {
    if (this.#pending.size === 0 || this.#scheduler.isClosed) return;
    reportLoss(this.port, `the handler returned too early: it did not await ${this.#listPending()}, whose work may be lost`);
  }

  #warnOfRacedSleep(): void {
    const waits = [...this.#pending].filter(({ kind }) => kind !== 'step');
    if (waits.length < 2 || !waits.some(({ kind }) => kind === 'sleep')) return;
    const problem = `${listed(waits)} are pending together, but waits run one after the other, so a sleep cannot limit another wait`;
    warnOnce(this.port, 'raced sleep', `${problem}. Use the option timeoutMs of that wait`);
  }

  #listPending(): string {
    return listed([...this.#pending]);
  }

  /** Lets running steps save their values first. Resolves if the handler can continue, and otherwise throws `JobSuspended`. */
  #wait({ name, order }: Pick<Call, 'name' | 'order'>, ask: () => Promise<boolean>): Promise<void> {
    return this.#scheduler.pause({ name, rank: 'wait', order, ask: () => this.#steps.commitFailures(name).then(ask) });
  }

  async #sleep(call: Call, requestedMs: number): Promise<void> {
    const { name } = call;
    const ms = durationOf('ms', requestedMs);
    const state = await this.#log.named('sleep', name, stateOf);
    await this.#wait(call, () => this.port.call('wait', { kind: 'sleep', name, ms, state }));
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
    return this.#signals.wait(call.name, isDefinition(signal) ? signal : { name: signal }, ms, (ask) => this.#wait(call, ask));
  }

  async #children(call: Call, requests: ChildRequests, options: ChildrenOptions): Promise<ChildOutcomes> {
    const { name } = call;
    if (typeof options !== 'object') throw invalidArgument('options', 'must be { timeoutMs, inheritMeta }');
    const { timeoutMs = MAX_WAIT_MS, inheritMeta = false, ...others } = options;
    for (const option in others) throw invalidArgument(option, 'is not an option of ctx.children');
    if (typeof inheritMeta !== 'boolean') throw invalidArgument('inheritMeta', 'must be true or false');
    const ms = durationOf('timeoutMs', timeoutMs);
    const state = await this.#log.named('children', name, (saved) => this.#enqueue(name, requests, stateOf(saved), inheritMeta));
    await this.#wait(call, () => this.port.call('wait', { kind: 'children', name, ms, state }));
    return childOutcomes(this.port, name);
  }

  /** The storage does not make a parent wait again once it has been woken (R23), so the parent has to ask for that. */
  async #waitForRetriedChildren(): Promise<void> {
    if (runningStep() || !(await this.port.call('hasRetriedChildren', {}))) return;
    const name = RETRIED_CHILDREN;
    await this.#log.load();
    const state = stateOf(this.#log.get('children', name));
    await this.#wait({ name, order: this.#calls++ }, () => this.port.call('wait', { kind: 'children', name, ms: MAX_WAIT_MS, state }));
  }

  /** Saves its position before each further batch, so that a later delivery repeats one batch at most. */
  async #enqueue(name: string, requests: ChildRequests, state: WaitState, inheritMeta: boolean): Promise<WaitState> {
    await this.#steps.commitFailures(name);
    if (state.until !== undefined) return this.#checkCount(name, requests, state);
    const resumeAt = state.count ?? 0;
    let count = resumeAt;
    for await (const batch of batchesOf(requests, resumeAt)) {
      if (count > resumeAt) await this.#log.save('children', name, { count });
      await this.port.call('addChildren', { name, start: count, requests: batch, inheritMeta });
      count += batch.length;
    }
    return { count };
  }

  /** An async iterable is not counted, because it usually reads from a database. */
  #checkCount(name: string, requests: ChildRequests, state: WaitState): WaitState {
    const count = countOf(requests);
    if (count === undefined || count === state.count) return state;
    const problem = `${waitCall('children', name)} now has ${count} requests, but returns the outcomes of the ${state.count} that it has enqueued`;
    this.port.call('warn', { message: `${problem}. Compute the requests in a step, or give the call a new name` }).catch(() => undefined);
    return state;
  }
}

function isDefinition(signal: unknown): signal is SignalDefinition {
  return typeof signal === 'object' && typeof (signal as SignalDefinition | null)?.name === 'string';
}

function listed(calls: readonly Call[]): string {
  const shown = calls.slice(0, MAX_LISTED_CALLS).map(({ kind, name }) => waitCall(kind, name));
  return [...shown, ...(calls.length > shown.length ? [`${calls.length - shown.length} more`] : [])].join(', ');
}

function messageJson(message: unknown): string {
  const json = strictJson(message, 'message') || 'null';
  if (Buffer.byteLength(json) > MAX_MESSAGE_BYTES) throw invalidArgument('message', `must not exceed ${MAX_MESSAGE_BYTES} bytes of JSON`);
  return json;
}

function valueOf(json: string | undefined): unknown {
  return json ? parsePayload(json) : undefined;
}

function stateOf(json: string | undefined): WaitState {
  return valueOf(json) ?? {};
}

/** Like `SnoozeJob`, this rounds up and treats a negative duration as 0, because durations are often computed from a date. */
function durationOf(field: string, ms: number): number {
  if (!Number.isFinite(ms) || ms > MAX_WAIT_MS) throw invalidArgument(field, `must be a finite number up to ${MAX_WAIT_MS}`);
  return Math.max(0, Math.ceil(ms));
}

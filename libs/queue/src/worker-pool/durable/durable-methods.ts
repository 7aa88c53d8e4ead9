import type { TransactionOption } from '@orchd/storage';
import type { ChildOutcomes, DurableContext, HandlerContext, SignalOutcome, StepContext } from '../../handler/durable-context.js';
import type { TransactionalContext } from '../../handler/handler.js';
import { parsePayload } from '../../job/job.js';
import { reportLoss, RETRIED_CHILDREN, type ContextPort, type WaitState } from '../run/context-port.js';
import { failureText } from '../settle/failure-text.js';
import { batchesOf, childOutcomes, type ChildRequests } from './children.js';
import { invalidArgument, strictJson } from './errors.js';
import { SignalWaits } from './signal-waits.js';
import { handled, isInsideStep, StepLog } from './step-log.js';

/** This is `LIMITS.durationMs` (100 years), which a sandbox cannot import. */
const MAX_WAIT_MS = 3_155_760_000_000;
const CURSOR = 'cursor';
/** A message and the names of its job must fit in one broadcast. */
const MAX_MESSAGE_BYTES = 4096;
const MAX_REASON_LENGTH = 500;

type ChildrenOptions = NonNullable<Parameters<DurableContext['children']>[2]>;
type SignalOptions = NonNullable<Parameters<HandlerContext['waitForSignal']>[1]>;

/** The durable methods of `HandlerContext`, for one delivery. They run where the handler runs, and use the storage through the port. */
export class DurableMethods implements Omit<HandlerContext, keyof TransactionalContext> {
  readonly #log: StepLog;
  readonly #signals: SignalWaits;
  /** Cursors are saved one at a time, so that a retried write cannot replace a newer one. */
  #lastSave: Promise<unknown> = Promise.resolve();
  #isCursorInDoubt = false;
  #hasDroppedMessage = false;

  constructor(private readonly port: ContextPort) {
    this.#log = new StepLog(port);
    this.#signals = new SignalWaits(port, this.#log);
  }

  readonly step = <T>(name: string, run: (step: StepContext) => T | PromiseLike<T>, options?: unknown): Promise<T> => {
    if (options !== undefined) reportLoss(this.port, "ctx.step takes no options: the job's own attempts and time limit apply");
    return handled(this.#log.step(name, () => this.#runStep(name, run)).then(valueOf) as Promise<T>);
  };

  readonly save = (cursor: unknown, options?: TransactionOption): Promise<void> => {
    if (Object.keys(options ?? {}).some((name) => name !== 'transaction')) {
      reportLoss(this.port, 'ctx.save ignored an option: it takes a cursor and { transaction }');
    }
    const previous = this.#lastSave;
    const saving = this.#log.track(async () => {
      await previous;
      await this.#log.save('cursor', CURSOR, cursor, options?.transaction);
      this.#isCursorInDoubt = options?.transaction !== undefined;
    });
    this.#lastSave = saving.catch(() => undefined);
    return saving;
  };

  readonly cursor = async <T>(): Promise<T | undefined> => {
    await this.#lastSave;
    return valueOf(await (this.#isCursorInDoubt ? this.#log.reread('cursor', CURSOR) : this.#log.get('cursor', CURSOR))) as T | undefined;
  };

  readonly sleep = (name: string, ms: number): Promise<void> => handled(this.#sleep(name, ms));

  readonly children = ((name: string, requests: ChildRequests, options?: ChildrenOptions) => {
    const outcomes = handled(this.#children(name, requests, options ?? {}));
    return Object.assign(outcomes, { results: () => handled(outcomes.then((children) => children.results())) });
  }) as DurableContext['children'];

  readonly waitForSignal = ((name: string, options?: SignalOptions) =>
    handled(this.#waitForSignal(name, options ?? {}))) as HandlerContext['waitForSignal'];

  readonly outcomes = <R>(): ChildOutcomes<R> => childOutcomes(this.port, null, () => this.#waitForRetriedChildren());

  readonly send = (message: unknown): void => {
    try {
      // Messages may be lost, so this one is dropped if the delivery has finished.
      this.port.call('send', { json: messageJson(message) }).catch(() => undefined);
    } catch (error) {
      if (!this.#hasDroppedMessage) reportLoss(this.port, `ctx.send dropped a message: ${failureText(error, MAX_REASON_LENGTH)}`);
      this.#hasDroppedMessage = true;
    }
  };

  /** Resolves with the JSON of the saved value. */
  async #runStep(name: string, run: (step: StepContext) => unknown): Promise<string> {
    if (typeof run !== 'function') throw invalidArgument('run', `must be a function (in step '${name}')`);
    let isInTransaction = false;
    const complete: StepContext['complete'] = async ({ transaction, result }) => {
      if (transaction === undefined) throw invalidArgument('transaction', 'is missing. Without one, return the value from the step');
      await this.#log.save('step', name, result, transaction);
      isInTransaction = true;
    };
    let failure: unknown;
    try {
      const value = await run({ complete });
      if (!isInTransaction) return await this.#log.save('step', name, value);
      failure = new Error(`the transaction of step '${name}' was not committed`);
    } catch (error) {
      if (!isInTransaction) throw error;
      failure = error;
    }
    // A commit can succeed although its reply is lost, and a function can return after a rollback.
    const committed = await this.#log.reread('step', name);
    if (committed === undefined) throw failure;
    return committed;
  }

  async #sleep(name: string, requestedMs: number): Promise<void> {
    const ms = durationOf('ms', requestedMs);
    const state = await this.#log.named('sleep', name, (saved) => Promise.resolve(stateOf(saved)));
    await this.#log.wait(name, () => this.port.call('wait', { kind: 'sleep', name, ms, state }));
  }

  async #waitForSignal(name: string, options: SignalOptions): Promise<SignalOutcome> {
    if (typeof options !== 'object') throw invalidArgument('options', 'must be { timeoutMs, signal }');
    const { timeoutMs, signal = name, ...others } = options;
    for (const option in others) throw invalidArgument(option, 'is not an option of ctx.waitForSignal');
    if (signal !== name && typeof signal !== 'string')
      throw invalidArgument('signal', 'must be the name of a signal, not an AbortSignal or another value');
    return this.#signals.wait(name, signal, timeoutMs === undefined ? undefined : durationOf('timeoutMs', timeoutMs));
  }

  async #children(name: string, requests: ChildRequests, options: ChildrenOptions): Promise<ChildOutcomes> {
    if (typeof options !== 'object') throw invalidArgument('options', 'must be { timeoutMs, inheritMeta }');
    const { timeoutMs = MAX_WAIT_MS, inheritMeta = false, ...others } = options;
    for (const option in others) throw invalidArgument(option, 'is not an option of ctx.children');
    if (typeof inheritMeta !== 'boolean') throw invalidArgument('inheritMeta', 'must be true or false');
    const ms = durationOf('timeoutMs', timeoutMs);
    const state = await this.#log.named('children', name, (saved) => this.#enqueue(name, requests, stateOf(saved), inheritMeta));
    await this.#log.wait(name, () => this.port.call('wait', { kind: 'children', name, ms, state }));
    return childOutcomes(this.port, name);
  }

  /** The storage does not make a parent wait again once it has been woken (R23), so the parent has to ask for that. */
  async #waitForRetriedChildren(): Promise<void> {
    if (isInsideStep() || !(await this.port.call('hasRetriedChildren', {}))) return;
    const name = RETRIED_CHILDREN;
    const state = stateOf(await this.#log.get('children', name));
    await this.#log.wait(name, () => this.port.call('wait', { kind: 'children', name, ms: MAX_WAIT_MS, state }));
  }

  /** Saves its position before each further batch, so that a later delivery repeats one batch at most. */
  async #enqueue(name: string, requests: ChildRequests, state: WaitState, inheritMeta: boolean): Promise<WaitState> {
    if (state.until !== undefined) return state;
    const resumeAt = state.count ?? 0;
    let count = resumeAt;
    for await (const batch of batchesOf(requests, resumeAt)) {
      if (count > resumeAt) await this.#log.save('children', name, { count });
      await this.port.call('addChildren', { name, start: count, requests: batch, inheritMeta });
      count += batch.length;
    }
    return { count };
  }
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

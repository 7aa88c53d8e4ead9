import type { SavedPage, AnyTransaction } from '@orchd/storage/core';
import type { StepOptions } from '../../handler/step-options.js';
import { HANDLER_OUTCOME, type HandlerOutcome } from '../../handler/handler-outcome.js';
import { DeliveryEnded, type Completion, type DeliveryEndReason } from '../../handler/handler.js';
import type { SavedList } from '../../saved/saved-values.js';
import type { SavedAttempts, SignalState, SuspendedState } from '../../saved/step-format.js';
import type { StepPlace } from '../../saved/step-note.js';

/** The saved value of a sleep or of a `ctx.children` call. */
export interface WaitState extends SuspendedState {
  /** How many children have been enqueued. */
  readonly count?: number;
  /** When the children had finished, if the job was released for them. */
  readonly at?: number;
}

/** The name of the wait of `ctx.outcomes` for children that were retried. */
export const RETRIED_CHILDREN = '(retried children)';

export interface WaitRequest {
  readonly kind: 'sleep' | 'children' | 'attempts';
  readonly name: string;
  /** The length of the sleep, or the timeout for the children. */
  readonly ms: number;
  readonly state: WaitState;
}

export interface SignalRequest {
  readonly name: string;
  readonly signal: string;
  readonly timeoutMs?: number;
  /** What an earlier delivery saved when it started this wait. */
  readonly state?: SignalState;
  /** The `seq` of each signal of that name that a wait has taken or skipped. */
  readonly taken: readonly number[];
}

export interface ChildBatch {
  readonly name: string;
  /** The index of the first request among all requests of the `ctx.children` call. */
  readonly start: number;
  /** The JSON of each request. */
  readonly requests: readonly string[];
  readonly inheritMeta?: boolean;
}

/** What the handler's side needs to know about its delivery. */
export interface DeliveryFacts {
  /** The time by the storage's clock. */
  readonly now: number;
  /** How often the job has started since it was enqueued or retried. */
  readonly starts: number;
  /** Present if the handler has the option `steps`. The pool applies the other members of that option. */
  readonly steps?: Pick<StepOptions, 'timeoutMs'>;
}

/** A failure of a step that has its own attempts, with the options of its call. */
export interface FailedAttempt extends Pick<SavedAttempts, 'failed' | 'error'>, Pick<StepOptions, 'maxAttempts' | 'backoff'> {
  readonly name: string;
  /** Describes the error with its causes. */
  readonly text: string;
  readonly isDiscarded: boolean;
  /** It is not enumerable, so it does not leave a thread or a process. */
  readonly thrown?: unknown;
}

/** The requests behind the methods of `DurableContext`. */
export interface DurableCalls {
  listSteps: { argument: { cursor: string }; result: { page: SavedPage; facts: DeliveryFacts } };
  /** Rejects if another worker may have run the job since this delivery read its steps. `starting` is the name of the step that runs next. */
  confirmLease: { argument: { starting?: string }; result: void };
  /** Reports that a step has stopped without a value. */
  leaveStep: { argument: { name: string }; result: void };
  /** Reports that the error of this step has left the handler. */
  blameStep: { argument: { name: string }; result: void };
  readStep: { argument: { key: string }; result: { text: string | null } };
  saveStep: { argument: { key: string; text: string; transaction?: AnyTransaction; place?: StepPlace }; result: void };
  /** Reports the failure, and decides whether and when the step runs again. The caller saves the result. */
  failStep: { argument: FailedAttempt; result: SavedAttempts };
  /** Finishes the delivery as if the handler had thrown. The result is true, like that of a `wait` that has started. */
  stop: { argument: { message: string; outcome: HandlerOutcome | null }; result: boolean };
  /** The result is true if the job is now waiting, and false if the handler can continue. */
  wait: { argument: WaitRequest; result: boolean };
  /** The outcome is null if the job is now waiting. Otherwise the caller saves it, or skips the signal and waits on `until` then. */
  waitForSignal: { argument: SignalRequest; result: { outcome: SignalState | null; until?: number } };
  readSignal: { argument: { seq: number }; result: { text: string } };
  addChildren: { argument: ChildBatch; result: void };
  /** Whether the job has open children, and all of them have been retried. */
  hasRetriedChildren: { argument: object; result: boolean };
  /** A null `name` selects the children that the job was enqueued with. */
  listChildren: { argument: { name: string | null; cursor: string }; result: SavedList };
  /** The text is null if the child has been deleted. */
  readResult: { argument: { id: string }; result: { text: string | null } };
}

/**
 * The requests that a context sends to the worker pool. To add a `ctx` method, declare its request here, answer it in `worker-loop.ts`
 * and call it from `DeliveryContext`. It then works inline, in threads and in processes, if its argument and result are JSON values.
 */
export interface ContextCalls extends DurableCalls {
  complete: { argument: Completion<AnyTransaction>; result: void };
  send: { argument: { json: string }; result: void };
  /** Logs a warning about the job. */
  warn: { argument: { message: string }; result: void };
  /** Logs a warning about the handler's code, once per topic and job type. */
  warnOnce: { argument: { topic: string; message: string }; result: void };
  /** Logs that a report or an option was truncated or dropped. Every job of a type may do that, so these warnings are rate limited. */
  reportLoss: { argument: { loss: string }; result: void };
}

export type ContextCall = <Name extends keyof ContextCalls>(
  name: Name,
  argument: ContextCalls[Name]['argument'],
) => Promise<ContextCalls[Name]['result']>;

/** Lets the steps of a delivery react when its handler finishes. */
export interface HandlerExit {
  returned(): void;
  /** Resolves with the error to settle the job with. Never rejects. */
  threw(thrown: unknown): Promise<unknown>;
}

/** A context's connection to the worker pool: the `Delivery` itself for an inline handler, and a `SandboxPort` otherwise. */
export interface ContextPort {
  readonly signals: DeliverySignals;
  /** Set once the handler uses steps or waits. */
  exit: HandlerExit | null;
  /** Whether the handler has returned a result. */
  hasReturned: boolean;
  /** Returns a function that cancels the timer. */
  setTimer(ms: number, onDue: () => void): () => void;
  heartbeat(): void;
  reportProgress(percent: number, note?: string): void;
  log(line: string): void;
  readonly call: ContextCall;
}

/** Never throws, because reporting must not fail a job. */
export function reportLoss(port: ContextPort, loss: string): void {
  port.call('reportLoss', { loss }).catch(() => undefined);
}

export function warnOnce(port: ContextPort, topic: string, message: string): void {
  port.call('warnOnce', { topic, message }).catch(() => undefined);
}

/** Call this when the handler has returned a result. */
export function handlerReturned(port: ContextPort): void {
  port.hasReturned = true;
  port.exit?.returned();
}

/** `draining` fires `ctx.shutdown`, and every other value fires `ctx.signal`. */
export type DeliverySignal = 'draining' | DeliveryEndReason;

/** The reason of `ctx.shutdown`. Throwing it releases the job without using an attempt. */
class ShutdownBegun extends Error {
  override readonly name = 'ShutdownBegun';
  readonly [HANDLER_OUTCOME]: HandlerOutcome = { verb: 'snooze', inMs: 0, isInterrupted: true };
}

/** The two abort signals of a `JobContext`. They are created on first use, because they are expensive and most handlers ignore them. */
export class DeliverySignals {
  #ended: AbortController | null = null;
  #shutdown: AbortController | null = null;

  get signal(): AbortSignal {
    return (this.#ended ??= new AbortController()).signal;
  }

  get shutdown(): AbortSignal {
    return (this.#shutdown ??= new AbortController()).signal;
  }

  get isDraining(): boolean {
    return this.#shutdown?.signal.aborted ?? false;
  }

  /** Returns false if that signal has already fired, in which case it keeps its first reason. */
  fire(signal: DeliverySignal): boolean {
    const isShutdown = signal === 'draining';
    const controller = isShutdown ? (this.#shutdown ??= new AbortController()) : (this.#ended ??= new AbortController());
    if (controller.signal.aborted) return false;
    controller.abort(isShutdown ? new ShutdownBegun('the worker pool is shutting down') : new DeliveryEnded(signal));
    return true;
  }
}

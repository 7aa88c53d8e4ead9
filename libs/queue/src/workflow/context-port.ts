import type { RecordedError, SavedPage, AnyTransaction } from '@orchd/storage/core';
import type { StepOptions } from '../handler/step-options.js';
import type { HandlerOutcome, WaitForJobs } from '../handler/handler-outcome.js';
import type { HandlerOptions } from '../handler/handler.js';
import type { Completion } from '../handler/job-context.js';
import type { StepFailure } from '../handler/job-events.js';
import type { SavedList } from './saved/saved-values.js';
import type { SavedAttempts, SignalState, WaitState } from './saved/step-format.js';
import type { StepPlace } from './saved/step-note.js';
import type { DeliverySignals } from './delivery-signals.js';

/** This is `LIMITS.errorMessage`, which a sandbox cannot import. */
export const MAX_MESSAGE_LENGTH = 2000;

/** The name of the wait of `ctx.outcomes` for children that were retried. */
export const RETRIED_CHILDREN = '(retried children)';

export interface WaitRequest {
  readonly kind: 'sleep' | 'children' | 'signal' | 'attempts';
  readonly name: string;
  /** The timeout, the length of the sleep, or the time at which the sleep ends. */
  readonly ms: number | { readonly at: number } | undefined;
  /** What has been saved for the wait so far. */
  readonly state: WaitState & Partial<SignalState>;
  /** False for a wait that leaves its signal to a newer one, and only has its deadline. */
  readonly takesSignal?: boolean;
  /** Whether this delivery has looked at the wait before. */
  readonly isKnown?: boolean;
}

export interface WaitsRequest {
  readonly waits: readonly WaitRequest[];
  /** The signals that these waits take, each with the `seq` of those of its name that have been taken or skipped. */
  readonly signals: readonly { readonly name: string; readonly taken: readonly number[] }[];
  /** Whether more than one `ctx.children` call may have open children. */
  readonly sharesChildren?: boolean;
}

/** What the pool has found out about a wait. The times are those of the storage. */
export interface WaitStatus {
  /** Whatever satisfies the wait later has a later time. */
  readonly now: number;
  /** The deadline, which an operator may have changed. */
  readonly until: number | undefined;
  /** When the wait was satisfied or has expired. It is undefined while it has to wait. */
  readonly at: number | undefined;
  /** Whether it has its signal or all of its children. */
  readonly isSatisfied?: true;
  /** The text is undefined if it has not been read. */
  readonly signal?: { readonly seq: number; readonly at: number; readonly text: string | undefined };
}

export interface ChildBatch {
  readonly name: string;
  /** The index of the first request among all requests of the `ctx.children` call. */
  readonly start: number;
  /** The JSON of each request. */
  readonly requests: readonly string[];
  readonly inheritMeta?: boolean;
  /** Whether the requests come from an async iterable, which is normally read in only one delivery. */
  readonly isStreamed: boolean;
}

/** The storage has no room for a batch of children, so their parent must free its worker and try again later. */
export interface NoRoom {
  readonly retryInMs: number;
  readonly wait: WaitForJobs;
}

/** What the handler's side needs to know about its delivery. */
export interface DeliveryFacts {
  /** The time by the storage's clock. */
  readonly now: number;
  readonly hasLargeSaves: boolean;
}

/** The options that apply where the handler runs. The pool adds the members of `steps` that are missing here. */
export type WorkflowOptions = Pick<HandlerOptions, 'steps' | 'version' | 'cancelOnFailure'> & { readonly stopBetweenSteps?: boolean };

/** A failure of a step that has its own attempts, with the options of its call. */
export interface FailedAttempt extends Pick<SavedAttempts, 'failed' | 'error'>, Pick<StepOptions, 'maxAttempts' | 'backoff'> {
  readonly name: string;
  /** Describes the error with its causes. */
  readonly text: string;
  readonly stack: string | null;
  readonly isDiscarded: boolean;
  readonly isDeliberate?: boolean;
  /** Whether the step has no attempts of its own, and only its earlier failure becomes final. */
  readonly isPlain?: boolean;
  /** It is not enumerable, so it does not leave a thread or a process. */
  readonly thrown?: unknown;
}

/** The requests behind the durable methods of `WorkflowContext`. */
export interface DurableCalls {
  listSteps: { argument: { cursor: string }; result: { page: SavedPage; facts: DeliveryFacts } };
  /** Makes a later cancellation run `onCancel`. Rejects if the job has already been cancelled, or has failed for good. */
  armCleanUp: { argument: { cancelOnFailure?: boolean }; result: void };
  /** Precedes `onCancel`. The result is null if the job is now waiting for its descendants. */
  startCleanUp: { argument: { cancelOnFailure?: boolean }; result: { failure?: RecordedError; attempt: number } | null };
  /** Rejects if another worker may have run the job since this delivery read its steps. */
  startStep: { argument: { name: string; timeoutMs: number; isNested: boolean }; result: void };
  /** Makes a cancellation wait for the next cursor, as it does for a running step. */
  startLoop: { argument: object; result: void };
  /** Reports that a step has stopped without a value. */
  leaveStep: { argument: { name: string }; result: void };
  /** Reports that the error of this step has left the handler. */
  blameStep: { argument: { name: string }; result: void };
  /** Adds the note and the list of repairs to the stored error, if this delivery makes the job dead. */
  noteReplay: { argument: { note: string }; result: void };
  readStep: { argument: { key: string }; result: { text: string | null } };
  saveStep: { argument: { key: string; text: string; transaction?: AnyTransaction; place?: StepPlace }; result: void };
  /** Reports the failure, and decides whether and when the step runs again. The caller saves the result. */
  failStep: { argument: FailedAttempt; result: SavedAttempts };
  /** Whether the job would be dead if this delivery failed now. */
  isLastAttempt: { argument: object; result: boolean };
  /** Finishes the delivery as if the handler had thrown. */
  stop: { argument: { message: string; outcome: HandlerOutcome | null }; result: void };
  /**
   * Releases the job until the next attempt of a step, or until one of the other waits may be satisfied. The result is false if that
   * attempt is due.
   */
  backOff: { argument: { name: string; state: SavedAttempts; others: WaitsRequest }; result: boolean };
  /** It is no heartbeat, because it is repeated next to a step that may hang. */
  look: { argument: WaitsRequest; result: WaitStatus[] };
  /** Releases the job until one of the waits may be satisfied, and for at most `maxMs`. */
  suspend: { argument: WaitsRequest & { maxMs?: number }; result: void };
  /**
   * Delivers a job again that was released while its handler was busy. It specifies the job, because a sandbox may have another one by now.
   */
  wake: { argument: { id: string; epoch: number; ms: number }; result: void };
  /** The time that `wake` has asked for, or 0. */
  readWake: { argument: object; result: number };
  readSignal: { argument: { seq: number }; result: { text: string } };
  addChildren: { argument: ChildBatch; result: NoRoom | null };
  /** Keeps a bulk retry from repeating the failed children of this call, or of all calls so far (W4). */
  actedOnChildren: { argument: { name?: string | null }; result: void };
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
  /** Reports that the handler of a cancelled job has thrown, and that the delivery only waits for its other steps. */
  awaitSteps: { argument: object; result: void };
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
  /** Call this as soon as the handler has finished if middleware runs after it, and so delays the other two calls. */
  finished(): void;
  returned(): Promise<void>;
  /** Resolves with the error to settle the job with. Never rejects. */
  threw(thrown: unknown): Promise<unknown>;
}

/** The method of a context through which tracing learns of failed step attempts, whose errors do not reach middleware. */
export const ON_STEP_FAILED = Symbol.for('orchd.onStepFailed');

/** The `signal` of a context, for an observer that never stops the handler. Reading it has no effect on the lease (R8). */
export const OBSERVED_SIGNAL = Symbol.for('orchd.observedSignal');

export type StepFailureListener = (step: StepFailure, thrown: unknown) => void;

/** A context's connection to the worker pool: the `Delivery` itself for an inline handler, and a `SandboxPort` otherwise. */
export interface ContextPort {
  readonly signals: DeliverySignals;
  readonly workflow: WorkflowOptions;
  /** Set once the handler uses steps or waits. */
  exit: HandlerExit | null;
  /** Whether the handler has returned a result. */
  hasReturned: boolean;
  onStepFailed?: StepFailureListener;
  /** Returns a function that cancels the timer. */
  setTimer(ms: number, onDue: () => void): () => void;
  /** A thread or a process does not report this, because the pool can stop it in any case. */
  onSignalRead?(): void;
  /** Delays `start` if the process has stalled and must renew the lease first. Only the pool's own thread has this. */
  whenLeased?(start: () => unknown): unknown;
  /** Whether the lease has run out since `startStep` checked it, because another job has blocked the pool's thread in between. */
  readonly isStartOverdue?: boolean;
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

import { getEventListeners } from 'node:events';
import { HANDLER_OUTCOME, type HandlerOutcome } from '../handler/handler-outcome.js';
import { DeliveryEnded, type DeliveryEndReason } from '../handler/job-context.js';
import { abortAndWatch, isReactingTo } from './abort-reactions.js';

/** `draining` fires `ctx.shutdown`, and every other value fires `ctx.signal`. `stopping` is a cancellation that lets running steps finish. */
export type DeliverySignal = 'draining' | 'stopping' | DeliveryEndReason;

/** The reason of `ctx.shutdown`. Throwing it releases the job without using an attempt. */
class ShutdownBegun extends Error {
  override readonly name = 'ShutdownBegun';
  readonly [HANDLER_OUTCOME]: HandlerOutcome = { verb: 'snooze', inMs: 0, isInterrupted: true };
}

/** The abort signals of a delivery. They are created on first use, because they are expensive and most handlers ignore them. */
export class DeliverySignals {
  /** How often the application has read a signal outside any step. Such a read counts for all steps that are running. */
  readsOutsideSteps = 0;
  /** Whether the application has read `ctx.signal`, which any later step may then be using. */
  hasReadContextSignal = false;
  #hadShutdownListener = false;
  #ended: AbortController | null = null;
  #shutdown: AbortController | null = null;
  #steps: AbortController | null = null;

  get signal(): AbortSignal {
    return (this.#ended ??= new AbortController()).signal;
  }

  get shutdown(): AbortSignal {
    return (this.#shutdown ??= new AbortController()).signal;
  }

  get isDraining(): boolean {
    return this.#shutdown?.signal.aborted ?? false;
  }

  get isCancelled(): boolean {
    return (this.#ended?.signal.reason as DeliveryEnded | undefined)?.reason === 'cancelled';
  }

  /** The signal that the function of a step receives. */
  get forSteps(): AbortSignal {
    return this.#steps?.signal ?? this.signal;
  }

  /** Whether a cancellation lets the running steps finish, because `onCancel` needs their values. */
  get protectsSteps(): boolean {
    return this.#steps !== null;
  }

  protectSteps(): void {
    this.#steps ??= new AbortController();
  }

  /** Throws unless a step may start. A step that may finish can still start the steps inside it. */
  throwIfStopped(isNested: boolean): void {
    (isNested ? this.forSteps : this.signal).throwIfAborted();
  }

  /** Whether the calling code may be reacting to a stream that `ctx.shutdown` has just closed. */
  isReactingToShutdown(hasReadShutdown: boolean): boolean {
    return (hasReadShutdown || this.#hadShutdownListener) && isReactingTo(this.shutdown);
  }

  /**
   * Returns false if that signal has already fired, in which case it keeps its first reason.
   *
   * @param isPolled whether a call of the handler has found the signal. The code that follows is then no reaction to it.
   */
  fire(signal: DeliverySignal, isPolled = false): boolean {
    if (signal === 'draining') {
      this.#hadShutdownListener ||= getEventListeners(this.shutdown, 'abort').length > 0;
      return abort(this.#shutdown!, () => new ShutdownBegun('the worker pool is shutting down'), isPolled);
    }
    const reason = (): Error => new DeliveryEnded(signal === 'stopping' ? 'cancelled' : signal);
    const hasFired = abort((this.#ended ??= new AbortController()), reason, isPolled);
    return this.#steps && signal !== 'stopping' ? abort(this.#steps, reason, isPolled) : hasFired;
  }
}

function abort(controller: AbortController, reason: () => Error, isPolled: boolean): boolean {
  if (controller.signal.aborted) return false;
  if (isPolled) controller.abort(reason());
  else abortAndWatch(controller, reason());
  return true;
}

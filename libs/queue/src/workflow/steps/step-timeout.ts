import { savedError } from '../../handler/context-errors.js';
import { causesOf } from '../../handler/failure-text.js';
import { abortAndWatch, isReactingTo } from '../abort-reactions.js';
import { isInside, runningStep, type FrameTimeout, type StepFrame } from '../step-frame.js';

/**
 * The timeout of one attempt of a step. A step counts as cut short if it finishes as a reaction to the abort, or has checked the signal since.
 * Any other late value is saved, because it may be a finished payment.
 */
export class StepTimeout implements FrameTimeout {
  hasFired = false;
  readonly #reason: Error;
  readonly #controller: AbortController;
  readonly #cutShort = new Set<StepFrame>();
  /** Set after a check in a callback that has lost its async context, and so may belong to any step. */
  #cutsAll = false;

  constructor(
    private readonly owner: StepFrame,
    private readonly ms: number,
  ) {
    this.#reason = savedError({ name: 'TimeoutError', message: `took longer than ${ms} ms (timeoutMs of the step)` });
    this.#controller = following(owner.port.signals.forSteps);
  }

  /** Calls `work` with a signal that fires after the timeout, or when the delivery is interrupted. */
  async run(work: (signal: AbortSignal) => unknown): Promise<unknown> {
    const { port } = this.owner;
    // After a stall of the event loop, the second timer lets the step read a reply that has arrived in the meantime.
    let cancel = port.setTimer(this.ms - 1, () => (cancel = port.setTimer(1, () => this.#fire())));
    try {
      return await work(this.#controller.signal);
    } catch (error) {
      throw causesOf(error).includes(this.#reason) ? this.#reason : error;
    } finally {
      cancel();
    }
  }

  throwIfCutShort(step = this.owner): void {
    if (this.#cutsAll || (isReactingTo(this.#controller.signal) && this.owner.hasReadOwnSignal)) this.#cut(step);
    if (this.#cutShort.has(step)) throw this.#reason;
  }

  #fire(): void {
    const { signal } = this.#controller;
    if (signal.aborted) return;
    this.hasFired = true;
    abortAndWatch(this.#controller, this.#reason);
    // The listeners have run by now. Those of a finished request may read the signal, although the step never learns of it.
    const check = (): true => {
      const reader = runningStep();
      if (reader && (reader === this.owner || isInside(reader, this.owner))) this.#cut(reader);
      else this.#cutsAll = true;
      return true;
    };
    const throwIfAborted = (): never => {
      check();
      throw this.#reason;
    };
    Object.defineProperties(signal, {
      aborted: { configurable: true, get: check },
      throwIfAborted: { configurable: true, writable: true, value: throwIfAborted },
    });
  }

  /** The steps around this one depend on its work, but a step next to it may still finish its own. */
  #cut(reader: StepFrame): void {
    for (let step: StepFrame | undefined = reader; step; step = step.outer) this.#cutShort.add(step);
  }
}

const followers = new WeakMap<AbortSignal, AbortController[]>();

/**
 * Returns a controller that also aborts when `source` does. `AbortSignal.any` would add several microseconds to the step. The
 * followers of a source share one listener, because Node warns about more than ten.
 */
function following(source: AbortSignal): AbortController {
  if (!followers.has(source)) {
    followers.set(source, []);
    source.addEventListener('abort', () => followers.get(source)!.forEach((follower) => follower.abort(source.reason)));
  }
  const controller = new AbortController();
  if (source.aborted) controller.abort(source.reason);
  else followers.get(source)!.push(controller);
  return controller;
}

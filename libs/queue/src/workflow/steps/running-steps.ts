import { clearTimeout, setTimeout } from '../../real-timers.js';
import { warnOnce, type ContextPort } from '../context-port.js';
import type { Call } from '../pending-calls.js';
import { listed } from '../shape-warnings.js';
import { isInside, type StepFrame } from '../step-frame.js';

/** A step may depend on the branch that has failed, and then never finishes. */
const MAX_WAIT_MS = 60_000;

/** The steps that have neither failed nor saved their value. A failure waits for them, because the next attempt would repeat their work. */
export class RunningSteps {
  readonly #steps = new Map<StepFrame, Call>();
  readonly #waiters = new Set<() => void>();
  #hasStopped = false;

  constructor(private readonly port: ContextPort) {}

  add(step: StepFrame, call: Call): void {
    this.#steps.set(step, call);
  }

  delete(step: StepFrame): void {
    if (this.#steps.delete(step)) this.#wake();
  }

  /** No failure waits any more. */
  stop(): void {
    this.#hasStopped = true;
    this.#wake();
  }

  /** Lets the waiting failures check whether they can continue. */
  readonly #wake = (): void => {
    for (const check of this.#waiters) check();
  };

  /**
   * Resolves when no step is running, when the delivery is interrupted or `stop` is called, or after a minute.
   *
   * @param outer restricts the wait to the steps inside this one
   */
  async finished(outer?: StepFrame): Promise<void> {
    if (!this.#mustWait(outer)) return;
    this.port.signals.signal.addEventListener('abort', this.#wake);
    await new Promise<void>((resolve) => {
      // This is a real timer, because the clock of a test queue does not move while a handler runs.
      const timer = setTimeout(() => this.#giveUp(outer), MAX_WAIT_MS);
      const check = (): void => {
        if (this.#mustWait(outer)) return;
        this.#waiters.delete(check);
        clearTimeout(timer);
        resolve();
      };
      this.#waiters.add(check);
    });
  }

  #mustWait(outer: StepFrame | undefined): boolean {
    if (this.#hasStopped || this.port.signals.signal.aborted) return false;
    for (const step of this.#steps.keys()) if (isInside(step, outer)) return true;
    return false;
  }

  /** No later failure waits for these steps again. */
  #giveUp(outer: StepFrame | undefined): void {
    const overdue = [...this.#steps].filter(([step]) => isInside(step, outer));
    for (const [step] of overdue) this.#steps.delete(step);
    const problem = `a failure has waited a minute for ${listed(overdue.map(([, call]) => call))}, whose work may be repeated`;
    const advice = 'Put steps that depend on each other into one step. If a step is only slow, give the handler the option steps';
    warnOnce(this.port, 'unfinished step', `${problem}. ${advice}`);
    this.#wake();
  }
}

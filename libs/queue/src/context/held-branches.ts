import { afterMicrotasks } from '../real-timers.js';
import { warnOnce, type ContextPort } from './context-port.js';
import type { Pause } from './pause-order.js';
import type { Call, PendingCalls } from './pending-calls.js';
import { listed } from './shape-warnings.js';

interface Doubt {
  readonly wait: Call;
  readonly calls: Call[];
  resumed?: Promise<void>;
}

/**
 * After a failure or a timeout, the handler may have given up a pending wait, and may be undoing the work of its branch. If that wait resolves
 * next to a step, its branch is held until no step runs. orchd cannot tell which branch makes a call, so it holds every call that is no direct
 * reaction to another outcome.
 */
export class HeldBranches {
  #doubt: Doubt | undefined;
  #isReacting = false;

  constructor(
    private readonly port: ContextPort,
    private readonly calls: PendingCalls,
    private readonly pause: (pause: Pause) => Promise<void>,
  ) {}

  /** Call this before the handler receives the outcome of such a wait. */
  doubt(wait: Call): void {
    this.#doubt ??= { wait, calls: [] };
    this.#isReacting = false;
  }

  /** Call this before the handler receives any other outcome. */
  trust(): void {
    if (!this.#doubt || this.#isReacting) return;
    this.#isReacting = true;
    void afterMicrotasks().then(() => (this.#isReacting = false));
  }

  /** A held call counts as made together with its wait, so it stays behind the reaction to a failure. */
  entered(call: Call): void {
    if (!this.#doubt || this.#isReacting) return;
    if (this.#doubt.calls.length === 0) warnOnce(this.port, 'held branch', heldWarning(call, this.#doubt.wait));
    call.after = this.#doubt.wait.after;
    this.#doubt.calls.push(call);
  }

  /** If the calling code is held, this returns a promise that resolves when it can continue. */
  hold(): Promise<void> | undefined {
    const doubt = this.#doubt;
    if (!doubt || this.#isReacting) return undefined;
    return (doubt.resumed ??= this.pause({ call: doubt.wait, rank: 'held', ask: () => Promise.resolve(doubt.wait) }));
  }

  /** Call this when a round lets a branch continue. */
  resumed({ rank }: Pause): void {
    if (rank === 'held' || (rank === 'wait' && !this.#doubt?.resumed)) {
      for (const call of this.#doubt?.calls ?? []) call.after = call.neededAfter = { ...this.calls.received };
      this.#doubt = undefined;
    }
    this.trust();
  }
}

function heldWarning(call: Call, wait: Call): string {
  const problem = `${listed([call])} starts only when no step runs, because it follows ${listed([wait])}, which a failure or a timeout has overtaken`;
  return `${problem}. If the handler still needs that wait, race it again after the failure`;
}

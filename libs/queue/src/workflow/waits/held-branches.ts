import { afterMicrotasks } from '../../real-timers.js';
import { warnOnce, type ContextPort } from '../context-port.js';
import type { Pause } from '../pause-order.js';
import type { Call, PendingCalls } from '../pending-calls.js';
import { listed } from '../shape-warnings.js';

interface Doubt {
  readonly wait: Call;
  readonly calls: Call[];
  resumed?: Promise<void>;
}

/**
 * After a failure or a timeout, the handler may have given up a pending wait, and may be undoing the work of its branch. If that wait
 * resolves next to a step, its branch is held until no step runs. orchd cannot tell which branch makes a call, so it holds every call that
 * is no direct reaction to another outcome. Each round lets one branch continue, because that one may undo the work of the next.
 */
export class HeldBranches {
  /** Oldest first. A call belongs to the newest one. */
  #doubts: Doubt[] = [];
  #isReacting = false;

  constructor(
    private readonly port: ContextPort,
    private readonly calls: PendingCalls,
    private readonly pause: (pause: Pause) => Promise<void>,
  ) {}

  /** Call this before the handler receives the outcome of such a wait. */
  doubt(wait: Call): void {
    this.#doubts.push({ wait, calls: [] });
    this.#isReacting = false;
  }

  /** Call this before the handler receives any other outcome. */
  trust(): void {
    if (!this.#doubt) return;
    this.#isReacting = true;
    void afterMicrotasks().then(() => (this.#isReacting = false));
  }

  /** A held call counts as made together with its wait, so it stays behind the reaction to a failure. */
  entered(call: Call): void {
    const doubt = this.#doubt;
    if (!doubt) return;
    if (doubt.calls.length === 0) warnOnce(this.port, 'held branch', heldWarning(call, doubt.wait));
    call.after = doubt.wait.after;
    doubt.calls.push(call);
  }

  /** If the calling code is held, this returns a promise that resolves when it can continue. */
  hold(): Promise<void> | undefined {
    const doubt = this.#doubt;
    if (!doubt) return undefined;
    const { wait } = doubt;
    return (doubt.resumed ??= this.pause({ call: wait, rank: 'held', order: this.calls.made, ask: () => Promise.resolve(wait) }));
  }

  /** Call this when a round lets a branch continue. */
  resumed({ call: resumed, rank }: Pause): void {
    const doubt = this.#doubts.find(({ wait }) => rank === 'held' && wait === resumed);
    // The reaction to this timeout starts only now, so it also overtakes the waits that were called while it was held.
    if (doubt?.wait.hasTimedOut) this.calls.received.setbacks++;
    for (const call of doubt?.calls ?? []) call.after = call.neededAfter = { ...this.calls.received };
    if (rank === 'held' || rank === 'wait') this.#doubts = this.#doubts.filter((each) => each !== doubt && each.resumed !== undefined);
    this.trust();
  }

  /** The doubt that holds the calling code. */
  get #doubt(): Doubt | undefined {
    return this.#isReacting ? undefined : this.#doubts.at(-1);
  }
}

function heldWarning(call: Call, wait: Call): string {
  const problem = `${listed([call])} starts only when no step runs, because it follows ${listed([wait])}, which a failure or a timeout has overtaken`;
  return `${problem}. If the handler still needs that wait, race it again after the failure`;
}

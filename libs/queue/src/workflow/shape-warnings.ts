import { waitCall } from '../handler/context-errors.js';
import { reportLoss, warnOnce, type ContextPort } from './context-port.js';
import type { Pause } from './pause-order.js';
import type { Call } from './pending-calls.js';

const MAX_LISTED_CALLS = 3;

/** Warns about concurrent calls that may not do what their author expects. orchd sees the calls, but not the code around them. */
export class ShapeWarnings {
  #lastStep: Call | undefined;
  /** Set while the handler reacts to a call that a later step has overtaken. */
  #overtaken: Call | undefined;

  constructor(private readonly port: ContextPort) {}

  called(call: Call): void {
    if (this.#overtaken) {
      const problem = `${listed([call])} follows ${listed([this.#overtaken])}, which was pending while ${listed([this.#lastStep!])} ran`;
      const advice =
        'If that step has undone the work of this branch, both take effect. Run such branches as children, and undo work in onCancel with cancelOnFailure';
      warnOnce(this.port, 'resumed branch', `${problem}. ${advice}`);
      this.#overtaken = undefined;
    }
    if (call.kind === 'step') this.#lastStep = call;
  }

  resumed({ call, rank }: Pause): void {
    const step = this.#lastStep ?? call;
    this.#overtaken = rank !== 'backoff' && rank !== 'held' && step.after.failures > call.after.failures ? call : undefined;
  }

  returnedBefore(pending: readonly Call[]): void {
    if (pending.length > 0)
      reportLoss(this.port, `the handler returned too early: it did not await ${listed(pending)}, whose work may be lost`);
  }
}

export function listed(calls: readonly Call[]): string {
  const shown = calls.slice(0, MAX_LISTED_CALLS).map(({ kind, name }) => waitCall(kind, name));
  return [...shown, ...(calls.length > shown.length ? [`${calls.length - shown.length} more`] : [])].join(', ');
}

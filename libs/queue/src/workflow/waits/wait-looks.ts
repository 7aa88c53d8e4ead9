// Asks the pool what has become of the pending waits.
import type { SignalOutcome } from '../../handler/durable-context.js';
import type { Schema } from '../../job/schema.js';
import type { SignalState, WaitState } from '../saved/step-format.js';
import type { ContextPort, WaitRequest, WaitsRequest, WaitStatus } from '../context-port.js';
import type { Call } from '../pending-calls.js';
import type { SignalWaits } from './signal-waits.js';
import type { StepScheduler } from '../step-scheduler.js';

/** A call of `ctx.sleep`, `ctx.children` or `ctx.waitForSignal`. */
export interface Wait {
  readonly call: Call;
  readonly ms: WaitRequest['ms'];
  readonly schema: Schema | undefined;
  state: WaitState & Partial<SignalState>;
  /** What the last look has found. */
  status?: WaitStatus;
  outcome?: SignalOutcome;
}

/** Knows the waits of one delivery, and what the pool has last reported about each. */
export class WaitLooks {
  /** Every wait that has started in this delivery. */
  readonly all = new Map<Call, Wait>();

  constructor(
    private readonly port: ContextPort,
    private readonly scheduler: StepScheduler,
    private readonly signals: SignalWaits,
  ) {}

  /** The waits that can still resolve. Of two waits for one signal, the older one may have lost a race, so the newest comes first. */
  pending(): Wait[] {
    if (this.all.size === 0) return [];
    return this.scheduler.waiting.map((call) => this.all.get(call)!).sort((a, b) => b.call.after.outcomes - a.call.after.outcomes);
  }

  /**
   * Resolves with the waits that are satisfied or have expired, earliest first. It looks only at those that can still come first, or a join
   * of many calls would read them all in each round.
   */
  async due(waits: readonly Wait[]): Promise<Wait[]> {
    // Once a signal of some name has been taken, the other waits for that name may get a different one.
    const known = waits.filter(
      ({ status, state }) => status && (state.signal === undefined || this.signals.taken(state.signal).size === 0),
    );
    const earliest = Math.min(...known.map(({ status }) => status!.at ?? Infinity));
    const current = new Set(known.filter(({ status }) => status!.at !== undefined || status!.now >= earliest));
    if (current.size < waits.length) {
      // The pool times children exactly only if it sees the signals that compete with them.
      const stale = waits.filter((wait) => !current.has(wait) || wait.call.kind === 'signal');
      const statuses = await this.port.call('look', this.#request(stale, waits));
      for (const [i, wait] of stale.entries()) wait.status = statuses[i];
    }
    return waits.filter(({ status }) => status!.at !== undefined).sort((a, b) => byTime(a.status!, b.status!));
  }

  /** Returns the request that releases the job until one of these waits may be satisfied. They must have been looked at. */
  release(waits: readonly Wait[]): WaitsRequest {
    for (const wait of waits) wait.state = { ...wait.state, until: wait.status!.until, at: undefined };
    const openCalls = [...this.all.values()].filter(({ call, status }) => call.kind === 'children' && !status?.isSatisfied);
    return { ...this.#request(waits, waits), sharesChildren: openCalls.length > 1 };
  }

  #request(waits: readonly Wait[], round: readonly Wait[]): WaitsRequest {
    const newest = Math.max(...round.map(({ call }) => call.after.waits));
    const requests = waits.map(({ call, ms, state, status }): WaitRequest => {
      const takesSignal = call.kind === 'signal' && !this.signals.staysBehind(call, state.signal!, newest);
      return { kind: call.kind as WaitRequest['kind'], name: call.name, ms, state, takesSignal, isKnown: status !== undefined };
    });
    const names = new Set(requests.filter(({ takesSignal }) => takesSignal).map(({ state }) => state.signal!));
    return { waits: requests, signals: [...names].map((name) => ({ name, taken: [...this.signals.taken(name)] })) };
  }
}

/** At the same time, signals go first in the order of their arrival, then children, and then deadlines. */
function byTime(a: WaitStatus, b: WaitStatus): number {
  const rank = ({ signal, isSatisfied }: WaitStatus): number => signal?.seq ?? Number.MAX_SAFE_INTEGER - Number(isSatisfied === true);
  return a.at! - b.at! || rank(a) - rank(b);
}

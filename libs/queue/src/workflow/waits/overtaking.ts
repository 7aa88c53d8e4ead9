// Lets a wait resolve while a step is running or in its backoff (ADR 0080).
import { clearTimeout, setTimeout } from '../../real-timers.js';
import { warnOnce, type ContextPort, type WaitsRequest } from '../context-port.js';
import type { History } from '../history.js';
import { listed } from '../shape-warnings.js';
import type { StepLog } from '../step-log.js';
import type { StepScheduler } from '../step-scheduler.js';
import type { Wait, WaitLooks } from './wait-looks.js';
import type { WaitReplay } from './wait-replay.js';
import { hasOutcome, type WaitWinners } from './wait-winners.js';

/** How often a delivery looks for signals and children while a step runs. */
const POLL_MS = 1000;

/**
 * Looks at the pending waits when they are called, at their deadlines, every second, and before the outcome of a step takes its turn.
 * Because of that last look, the winner does not depend on the interval. Without a wait next to a step, it reads and saves nothing.
 */
export class Overtaking {
  /** Whether a step's function has run in this delivery. */
  hasRunStep = false;
  /** How many steps are running their function. */
  #working = 0;
  readonly #watched = new WeakSet<Wait>();
  #cancelTimers: (() => void) | undefined;
  #lastLook: Promise<unknown> = Promise.resolve();
  #nextLook: Promise<boolean> | undefined;

  constructor(
    private readonly port: ContextPort,
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
    private readonly history: History,
    private readonly looks: WaitLooks,
    private readonly winners: WaitWinners,
    private readonly replay: WaitReplay,
  ) {}

  /** Plans the next look. Call it with 1 when a step's function starts, with -1 when it stops, and with nothing when the waits change. */
  watch(steps = 0): void {
    this.#working += steps;
    this.hasRunStep ||= steps > 0;
    this.#cancelTimers?.();
    const waits = this.#working > 0 ? this.#pending() : [];
    if (waits.length === 0) return;
    const look = (): void => {
      this.#cancelTimers?.();
      void this.overtakeIfPossible()?.then(() => this.watch());
    };
    const unseen = waits.filter((wait) => !this.#watched.has(wait));
    for (const wait of unseen) this.#watched.add(wait);
    if (unseen.length > 0) return look();
    const delays = waits.flatMap(({ status: { at, until = Infinity, now = 0 } = {} }) => (at === undefined ? until - now : []));
    const cancel = this.port.setTimer(Math.min(POLL_MS, ...delays), look);
    // The clock of a test queue stands still while a handler runs, and a signal must arrive nevertheless.
    const timer = setTimeout(look, POLL_MS).unref();
    this.#cancelTimers = () => {
      cancel();
      clearTimeout(timer);
    };
  }

  /** Lets the waits that are satisfied by now go before the unfinished steps. Resolves with whether there was one. */
  overtake(): Promise<boolean> | undefined {
    if (this.#pending().length === 0) return undefined;
    const look = (this.#nextLook ??= this.#lastLook.then(async () => {
      this.#nextLook = undefined;
      let hasOvertaken = false;
      while (await this.#overtakeOnce()) {
        hasOvertaken = true;
        // A round blocks the winner's next calls, such as reading its children, and the next wait must not get ahead of them.
        if (this.scheduler.isInRound) break;
      }
      return hasOvertaken;
    }));
    this.#lastLook = look.catch(() => undefined);
    return this.scheduler.postponeRounds(look);
  }

  /** An error must not affect a running step. The next round meets it again, and reports it. */
  overtakeIfPossible(): Promise<unknown> | undefined {
    return this.overtake() && this.#lastLook;
  }

  /** The waits that wake a job from the backoff of a step. Call `overtake` first, or one that is satisfied would wake it at once. */
  nextToBackoff(): WaitsRequest {
    return this.looks.release(this.#pending().filter((wait) => wait.state.isOpen && wait.status && !this.#leavesSignal(wait)));
  }

  #pending(): Wait[] {
    const waits = this.looks.pending();
    return waits.length > 0 && this.port.signals.signal.aborted ? [] : waits;
  }

  /**
   * Whether the last look has found a signal that the wait must not take. A wait with a name of its own is one of several for its signal.
   * If it has lost a `Promise.race`, the signal belongs to a later one. A `ctx.race` closes its losers, except while the failure that wins
   * it still waits for the running steps.
   */
  #leavesSignal({ call, state: { signal }, status }: Wait): boolean {
    if (!status?.signal) return false;
    return call.races ? this.history.orderAt(0).isStalled : signal !== call.name && this.scheduler.calls.hasMissed(call, 'outcomes');
  }

  /** Resolves with whether to look again. */
  async #overtakeOnce(): Promise<boolean> {
    const { scheduler, history, winners } = this;
    const order = history.orderAt(0);
    // The handler first reacts to the earlier outcomes, and may close a wait.
    await order.quiet();
    const waits = this.#pending();
    if (waits.length === 0 || waits.some((wait) => hasOutcome(wait) || wait.state.turn !== undefined)) return false;
    // A signal that is left must not keep the later waits from being looked at.
    for (const wait of waits) if (this.#leavesSignal(wait)) wait.status = undefined;
    const { outcomes } = scheduler.calls.received;
    const due = await this.looks.due(waits);
    if (!order.isQuiet || scheduler.calls.received.outcomes > outcomes || this.#pending().length < waits.length) return true;
    const winner = due.find((wait) => !this.#leavesSignal(wait));
    if (!winner) {
      if (due[0] && !due[0].call.races) warnOnce(this.port, 'signal left', signalLeftWarning(due[0]));
      await winners.saveAmong(waits, undefined);
      return false;
    }
    const { isStalled } = order;
    const holds = isStalled || scheduler.hasFailure || scheduler.calls.hasMissed(winner.call, 'setbacks') || undefined;
    const { state } = winner;
    winner.state = { ...state, place: { turn: this.log.nextTurn(), after: this.replay.lastStep, holds } };
    const saving = history.commit(winner.call.name).then(() => winners.saveAmong(waits, winner));
    const delivery = this.replay.deliver(winner, saving);
    await saving.catch((error: unknown) => {
      winner.state = state;
      throw error;
    });
    // Behind a failure, the winner has to wait for the running steps, which in turn wait for this look.
    return !isStalled && delivery.then(() => true);
  }
}

function signalLeftWarning({ call }: Wait): string {
  const problem = `${listed([call])} does not take its signal while steps run, because it may have lost a race`;
  return `${problem}. Race it with ctx.race, or name it after its signal`;
}

// Resolves a wait that has overtaken a step at its saved place among the outcomes, in that delivery and in every later one.
import type { SignalState } from '../saved/step-format.js';
import type { History } from '../history.js';
import type { Call } from '../pending-calls.js';
import type { SignalWaits } from './signal-waits.js';
import type { StepScheduler } from '../step-scheduler.js';
import type { Wait, WaitLooks } from './wait-looks.js';
import { firstSaved } from './wait-winners.js';

export class WaitReplay {
  /** The name of the last top-level step that has started. */
  lastStep = '';
  readonly #startedSteps = new Set<string>();
  /** The waits that have reserved their turn, or whose outcome cannot be read. A round reports the latter. */
  readonly #inLine = new Set<Wait>();

  constructor(
    private readonly scheduler: StepScheduler,
    private readonly history: History,
    private readonly looks: WaitLooks,
    private readonly signals: SignalWaits,
  ) {}

  stepStarted({ name }: Call): void {
    this.#startedSteps.add((this.lastStep = name));
  }

  /** Whether the handler has yet to start the steps that preceded the wait's outcome. It is then busy outside of steps, or has changed. */
  isAhead({ state: { place } }: Wait): boolean {
    return place !== undefined && !this.#startedSteps.has(place.after) && !this.history.orderAt(0).hasTurnAfter(place.turn);
  }

  /** Call this whenever another wait may have become the next one. */
  advance(): void {
    const wait = this.#next();
    if (wait && !this.#inLine.has(wait)) void this.deliver(wait);
  }

  /**
   * Resolves the wait in its turn, unless it is closed by then or another one has to go first. Never rejects.
   *
   * @param saving the write of its outcome
   */
  deliver(wait: Wait, saving?: Promise<void>): Promise<void> {
    const { call, schema } = wait;
    const order = this.history.orderAt(0);
    const turn = order.reserve(wait.state.place!.turn);
    this.#inLine.add(wait);
    const inTurn = async (): Promise<void> => {
      try {
        await saving;
        if (call.kind === 'signal') wait.outcome = await this.signals.outcomeOf(wait.state as SignalState, schema);
      } finally {
        await order.wait(turn);
      }
      this.#inLine.delete(wait);
      if (this.#next() === wait) this.scheduler.resume(call, wait.state.place!.holds);
    };
    return this.scheduler.postponeRounds(inTurn().catch(() => undefined));
  }

  #next(): Wait | undefined {
    const wait = firstSaved(this.looks.pending());
    return wait?.state.place && !this.isAhead(wait) ? wait : undefined;
  }
}

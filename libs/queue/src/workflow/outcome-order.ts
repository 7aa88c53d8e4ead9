import { nextTurn, setImmediate } from '../real-timers.js';

/** A place in the order. `deliver` is set once the outcome is known. */
export interface Turn {
  readonly number: number;
  deliver?: () => void;
  /** The outcome is a failure that waits for the running steps. */
  isStalled?: true;
}

/**
 * Passes the outcomes of concurrent steps to the handler in the order of their turns, which are saved with them. There is one outcome per turn
 * of the event loop, so that the handler has fully reacted to it before the next. A race therefore has the same winner in every delivery.
 */
export class OutcomeOrder {
  /** Ordered by number. Equal numbers, as in values of version 0.4.0, keep the order of the calls. */
  readonly #turns: Turn[] = [];
  #isScheduled = false;
  readonly #onChange: (() => void)[] = [];

  get isStalled(): boolean {
    return this.#turns.some((turn) => turn.isStalled);
  }

  /** Whether no outcome is on its way, except behind one that waits for the running steps. */
  get isQuiet(): boolean {
    return this.#turns.length === 0 || this.#turns[0]!.isStalled === true;
  }

  /** Resolves once the order is quiet, and the handler has reacted. */
  async quiet(): Promise<void> {
    for (await nextTurn(); !this.isQuiet; await nextTurn()) await new Promise<void>((resolve) => this.#onChange.push(resolve));
  }

  hasTurnAfter(number: number): boolean {
    return (this.#turns.at(-1)?.number ?? 0) > number;
  }

  stall(turn: Turn): void {
    turn.isStalled = true;
    this.#noteChange();
  }

  /** Outcomes with a higher number wait for this one. */
  reserve(number: number): Turn {
    const turn = { number };
    this.#turns.splice(this.#turns.findLastIndex((other) => other.number <= number) + 1, 0, turn);
    return turn;
  }

  /** Gives up a turn whose outcome has no competitor, and so needs no delay. */
  skip(turn: Turn): void {
    this.#turns.splice(this.#turns.indexOf(turn), 1);
    this.#noteChange();
  }

  wait(turn: Turn): Promise<void> {
    return new Promise((resolve) => {
      turn.deliver = resolve;
      this.#schedule();
    });
  }

  #noteChange(): void {
    for (const resolve of this.#onChange.splice(0)) resolve();
  }

  #schedule(): void {
    if (this.#isScheduled || !this.#turns[0]?.deliver) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      if (this.#turns[0]?.deliver) this.#turns.shift()!.deliver!();
      this.#noteChange();
      this.#schedule();
    });
  }
}

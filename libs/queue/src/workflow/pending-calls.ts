import { afterMicrotasks } from '../real-timers.js';
import type { StepKind } from './saved/step-format.js';

/** What the handler had received when it made a call. Calls inside steps are not counted. */
interface Received {
  /** The outcomes of steps and waits. */
  outcomes: number;
  /** The outcomes of waits only. */
  waits: number;
  /** Final failures, and children that were not done. */
  failures: number;
  /** Whatever a handler typically answers by giving up: any failure of a step or a child, and the timeout of a wait. */
  setbacks: number;
}

/** A call of a step or a wait. */
export interface Call {
  readonly kind: StepKind;
  readonly name: string;
  /** Its position among the calls of this delivery. */
  readonly number: number;
  /** How many steps enclose it. */
  readonly depth: number;
  after: Readonly<Received>;
  /** How many setbacks all branches had received when it was made. */
  readonly setbacksBefore: number;
  /** What the handler had received when it last awaited or raced the wait. It is undefined until then. */
  neededAfter?: Readonly<Received>;
  /** How many undecided calls of `ctx.race` include it. */
  races?: number;
  /** Whether it is a wait for a signal whose deadline has come first. */
  hasTimedOut?: true;
  /** Its position among the calls that have finished. */
  finishedAs?: number;
}

/** Stands for a request that is neither a step nor a wait, if its error has to stop the delivery. It is never pending. */
export function pseudoCall(kind: StepKind, name: string): Call {
  return { kind, name, number: 0, depth: 0, setbacksBefore: 0, after: { outcomes: 0, waits: 0, failures: 0, setbacks: 0 } };
}

/**
 * Decides which calls of one delivery are pending, and what that says about the handler. A call is pending from the moment that the handler
 * makes it until it resolves or rejects, except while it is the closed loser of a `ctx.race`. orchd sees the calls but not the code around
 * them, so the handler may have given up a pending call.
 */
export class PendingCalls {
  readonly received: Received = { outcomes: 0, waits: 0, failures: 0, setbacks: 0 };
  /** How many calls the handler has made. */
  made = 0;
  readonly #pending = new Set<Call>();
  /** The calls that were made or have finished since the last timer or I/O callback. */
  readonly #recent = new Set<Call>();
  /** It is set while a branch reacts to its step, if that branch has missed a setback. */
  #knownSetbacks: number | undefined;

  get size(): number {
    return this.#pending.size;
  }

  /** Whether the handler is still reacting to its last outcome, without having awaited a timer or I/O. */
  get isReacting(): boolean {
    return !this.#recent.isSubsetOf(this.#pending);
  }

  /** What the code that is running now has received. */
  get known(): Received {
    return { ...this.received, setbacks: this.#knownSetbacks ?? this.received.setbacks };
  }

  has(call: Call): boolean {
    return this.#pending.has(call);
  }

  enter(kind: StepKind, name: string, depth: number): Call {
    const call = { kind, name, number: this.made++, depth, after: this.known, setbacksBefore: this.received.setbacks };
    this.#pending.add(call);
    this.#touch(call);
    return call;
  }

  /** Call this when the handler receives the outcome. */
  leave(call: Call): void {
    this.#pending.delete(call);
    if (call.depth > 0) return;
    call.finishedAs = this.received.outcomes++;
    if (call.kind === 'step') this.#continueBranch(call);
    else this.received.waits++;
    this.#touch(call);
  }

  /** Call this when the handler receives a final failure or a child that is not done. */
  noteFailure(): void {
    this.received.failures++;
  }

  close(call: Call): void {
    this.#pending.delete(call);
  }

  /** The handler awaits a closed wait, which counts as if it had been called now. */
  reopen(call: Call): void {
    call.after = this.known;
    this.#pending.add(call);
  }

  /** Whether the handler has received a failure since it made this call. A `catch` block may then have given up the call. */
  isOvertaken(call: Call): boolean {
    return call.after.failures < this.received.failures;
  }

  /** Whether the handler has received any outcome since it made this call. */
  mayHaveLost(call: Call): boolean {
    return call.after.outcomes < this.received.outcomes;
  }

  /** Whether the handler has received more of these since it last showed that it needs the wait. */
  hasMissed({ after, neededAfter = after }: Call, what: keyof Received): boolean {
    return neededAfter[what] < this.received[what];
  }

  /** Whether another wait has finished since this one was called. */
  isOutlived(wait: Call): boolean {
    return wait.after.waits < this.received.waits;
  }

  /** The pending calls that the handler is expected to await. A loser among waits has no work to lose, unlike one among steps. */
  readonly awaited = (): Call[] =>
    [...this.#pending].filter((call) => !this.isOvertaken(call) && (call.kind === 'step' || !this.isOutlived(call)));

  /**
   * The calls that a returning handler has certainly not awaited, because nothing has happened that could have won a race against them. If
   * another call has won a race, a concurrency limiter can start its next step as the winner returns, so nothing is certain.
   */
  forgotten(): Call[] {
    if ([...this.#pending].some((call) => this.mayHaveLost(call))) return [];
    return [...this.#recent].filter((call) => call.depth === 0 && this.#pending.has(call));
  }

  /**
   * A step that was called after a newer setback may be undoing the work of this step's branch. While such a step is pending, the next
   * calls of the branch therefore count as made before that setback.
   */
  #continueBranch({ after: { setbacks } }: Call): void {
    if (setbacks === this.received.setbacks) return;
    if (this.#pending.values().some((call) => call.kind === 'step' && call.depth === 0 && call.setbacksBefore > setbacks))
      this.#knownSetbacks = setbacks;
  }

  #touch(call: Call): void {
    if (this.#recent.size === 0)
      void afterMicrotasks().then(() => {
        this.#recent.clear();
        this.#knownSetbacks = undefined;
      });
    this.#recent.add(call);
  }
}

import { JobSuspended } from '../handler/durable-context.js';
import { errorFields, failureText } from '../handler/failure-text.js';
import { outcomeOf } from '../handler/handler-outcome.js';
import { nextTurn } from '../real-timers.js';
import { MAX_MESSAGE_LENGTH, type ContextPort } from './context-port.js';
import { HandlerMoves } from './handler-moves.js';
import { HeldBranches } from './waits/held-branches.js';
import { nextRound, type Answer, type Pause } from './pause-order.js';
import { PendingCalls, type Call } from './pending-calls.js';
import { ShapeWarnings } from './shape-warnings.js';
import { runInFrame, runningStep } from './step-frame.js';

/** If several steps ask to stop the delivery, the first of these outcomes wins. `undefined` stands for a failed attempt of the job. */
const STOPS = ['discard', 'rateLimit', undefined, 'snooze'];

/**
 * Decides when the steps and waits of one delivery run. Steps run concurrently. A branch that cannot continue at once asks for a pause.
 * Pauses are served in rounds while no step runs, and each round lets one branch continue or releases the job. Only a wait can continue
 * between two rounds.
 */
export class StepScheduler {
  readonly calls = new PendingCalls();
  readonly moves: HandlerMoves;
  readonly #warnings: ShapeWarnings;
  readonly #held: HeldBranches;
  readonly #running = new Set<Promise<unknown>>();
  /** The pauses that have not finished, each with the function that finishes it. */
  readonly #pauses = new Map<Pause, (outcome?: Promise<void>) => void>();
  /** Pending during a round. Once the job is waiting or the handler has thrown, it stays rejected. */
  #gate: Promise<void> | null = null;
  /** Set once a step has asked to stop the delivery. Only steps inside the running ones can still start. */
  #stopping: Promise<void> | null = null;
  #isServing = false;
  #isClosed = false;

  constructor(private readonly port: ContextPort) {
    this.moves = new HandlerMoves(port);
    this.#warnings = new ShapeWarnings(port);
    this.#held = new HeldBranches(port, this.calls, (pause) => this.pause(pause));
  }

  /** Whether the job is waiting or the handler has thrown. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether new calls are blocked, because a round is being played or has closed the delivery. */
  get isInRound(): boolean {
    return this.#gate !== null;
  }

  /** Whether the running step has no competitor. */
  get isAlone(): boolean {
    return this.calls.size === 1 && this.#running.size === 1;
  }

  /** The waits that can continue. One that is still pending when the handler has returned must not release the job. */
  get waiting(): Call[] {
    return this.port.hasReturned
      ? []
      : [...this.#pauses.keys()].flatMap(({ call, rank }) => (rank === 'wait' && this.calls.has(call) ? call : []));
  }

  /** Whether a final failure has yet to reach the handler. */
  get hasFailure(): boolean {
    return this.#pauses.keys().some(({ rank }) => rank === 'failure');
  }

  /** Registers a call, which is pending until it leaves `calls`. */
  enter(kind: Call['kind'], name: string): Call {
    const call = this.calls.enter(kind, name, (runningStep()?.depth ?? -1) + 1);
    if (this.port.hasReturned) this.warnOfPending();
    else if (!this.#isClosed) this.#warnings.called(call);
    if (call.depth === 0 && !this.#isClosed) this.#held.entered(call);
    return call;
  }

  /** Call this whenever the handler awaits or races a wait. */
  need(wait: Call): void {
    wait.neededAfter = this.calls.known;
    void this.#serve();
  }

  /** Lets a wait continue between two rounds. With `holds`, its branch then waits for a round. */
  resume(wait: Call, holds = false): void {
    if (holds) this.#held.doubt(wait);
    else this.#held.trust();
    for (const pause of this.#pauses.keys()) if (pause.call === wait && pause.rank === 'wait') this.#finish(pause);
  }

  /** Serves a closed wait again. */
  reopen(call: Call): void {
    this.calls.reopen(call);
    this.moves.note();
    void this.#serve();
  }

  warnOfPending(): void {
    // A wait that was awaited has lost a race, and has no work to lose.
    if (!this.#isClosed) this.#warnings.returnedBefore(this.calls.awaited().filter(({ neededAfter }) => !neededAfter));
  }

  /** Resolves when the steps that are running now have finished. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#running);
  }

  /** Runs work that a pause must not interrupt. If the handler no longer awaits it, its failure is not an unhandled rejection. */
  track<T>(work: () => Promise<T>): Promise<T> {
    this.moves.note();
    const held = runningStep() ? undefined : this.#held.hold();
    return held ? handled(held.then(() => this.#start(work))) : this.#start(work);
  }

  /** Keeps the next round from starting before this work has finished. */
  postponeRounds<T>(work: Promise<T>, onSettled?: () => void): Promise<T> {
    const forget = (): void => {
      this.#running.delete(work);
      onSettled?.();
    };
    this.#running.add(work);
    work.then(forget, forget);
    return work;
  }

  /** Resolves if the handler can continue, and otherwise throws `JobSuspended`. */
  pause(pause: Pause): Promise<void> {
    if (this.#isClosed) return this.#gate!;
    const served = new Promise<void>((resolve) => this.#pauses.set(pause, resolve));
    if (pause.rank === 'stop') this.#stopping ??= served;
    void this.#serve();
    return served;
  }

  /**
   * Keeps an error of orchd from passing for a failure of the call's work, by stopping the delivery (W1). Without the option `steps`, a handler
   * can still catch an invalid argument, and any error of `ctx.children`.
   */
  async withhold(call: Call, error: unknown): Promise<never> {
    const { workflow, signals, hasReturned } = this.port;
    // The pool suspends an open delivery if it cannot decrypt a value, and the running steps must be saved first.
    const isUnreadable = error instanceof JobSuspended && !this.#isClosed;
    const isCatchable = !workflow.steps && !isUnreadable && (call.kind === 'children' || errorFields(error).code === 'invalid_argument');
    if (isCatchable || call.depth > 0 || hasReturned || signals.signal.aborted) throw error;
    return this.stop(call, error);
  }

  /** Settles the job as if the handler had thrown, once the other steps have saved their values. It always rejects. */
  async stop(call: Call, thrown: unknown, outcome = outcomeOf(thrown)): Promise<never> {
    const ask = (): Promise<Answer> =>
      this.port.call('stop', { message: failureText(thrown, MAX_MESSAGE_LENGTH), outcome }).then(() => 'released');
    await this.pause({ call, rank: 'stop', order: STOPS.indexOf(outcome?.verb), ask });
    throw thrown;
  }

  /** Rejects all pauses, and all further steps that are not inside a running one, with this error. */
  close(error: Error): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#gate = handled(Promise.reject(error));
    for (const pause of this.#pauses.keys()) this.#finish(pause, this.#gate);
  }

  #start<T>(work: () => Promise<T>): Promise<T> {
    const gate = runningStep() ? null : (this.#gate ?? this.#stopping);
    if (gate) return handled(gate.then(() => this.#start(work)));
    return this.postponeRounds(runInFrame(this.port, work), this.#trust);
  }

  readonly #trust = (): void => this.#held.trust();

  async #serve(): Promise<void> {
    if (this.#isServing) return;
    this.#isServing = true;
    while (this.#servable().length > 0) {
      do {
        await this.idle();
        // This lets the handler react to the last outcome. If it throws, the job does not start to wait.
        await nextTurn();
      } while (this.#running.size > 0);
      const pauses = this.#servable();
      if (pauses.length === 0) break;
      await (this.#gate = this.#play(nextRound(pauses)));
    }
    this.#isServing = false;
  }

  /** If the handler awaits none of its waits, it is busy with something else, and they must not release the job. */
  #servable(): Pause[] {
    const waiting = new Set(this.waiting);
    const pauses = [...this.#pauses.keys()].filter(({ call, rank }) =>
      rank === 'wait' ? waiting.has(call) : rank !== 'held' || !this.port.hasReturned,
    );
    return pauses.some(({ call, rank }) => rank !== 'wait' || call.neededAfter) ? pauses : [];
  }

  /** Never rejects. An error rejects all pauses of the round, because the handler may await only one of them. */
  async #play(round: readonly Pause[]): Promise<void> {
    const asking = round[0]!.ask(round.map(({ call }) => call));
    const answer = await asking.catch(() => undefined);
    if (answer === 'released') this.close(new JobSuspended(round[0]!.call.name));
    if (this.#isClosed) return;
    this.#gate = null;
    for (const pause of round) {
      if (answer === undefined) this.#finish(pause, asking.then());
      if (answer !== pause.call) continue;
      this.#warnings.resumed(pause);
      this.#held.resumed(pause);
      this.#finish(pause);
    }
  }

  #finish(pause: Pause, outcome?: Promise<void>): void {
    this.#pauses.get(pause)!(outcome);
    this.#pauses.delete(pause);
  }
}

/** Keeps a rejection that the handler does not await from terminating the process. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

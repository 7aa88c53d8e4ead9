import { AsyncLocalStorage } from 'node:async_hooks';
import { JobSuspended } from '../handler/durable-context.js';
import { errorFields, failureText } from '../handler/failure-text.js';
import { outcomeOf } from '../handler/handler-outcome.js';
import { nextTurn } from '../real-timers.js';
import { MAX_MESSAGE_LENGTH, type ContextPort } from './context-port.js';
import { nextPause, type Call, type Pause } from './pause-order.js';
import { ShapeWarnings } from './shape-warnings.js';

/** The step whose function is running in the current async context. */
export interface StepFrame {
  readonly port: ContextPort;
  readonly outer: StepFrame | undefined;
  isRunning: boolean;
  /** Whether this step, or one inside it, has read a signal. */
  hasReadSignal?: boolean;
  hasReadShutdown?: boolean;
  hasReadOwnSignal?: boolean;
  /** The timeout of this step, or of the one that encloses it. */
  timeout: FrameTimeout | undefined;
  /** How many steps enclose this one. */
  readonly depth: number;
  /** Set if this step, or one that encloses it, has its own attempts. It collects the names of the steps inside the attempt. */
  innerNames: string[] | undefined;
  /** The writes that must precede the step's value. */
  readonly beforeSave: (() => Promise<unknown>)[];
}

/** What a step and the steps inside it need to know about its timeout. */
export interface FrameTimeout {
  /** orchd reads this instead of `signal.aborted`, which would count as a check by the step. */
  readonly hasFired: boolean;
  /** @param step the step that is about to store or pass on its work. It defaults to the one that has the timeout. */
  throwIfCutShort(step?: StepFrame): void;
}

/** If several steps ask to stop the delivery, the first of these outcomes wins. `undefined` stands for a failed attempt of the job. */
const STOPS = ['discard', 'rateLimit', undefined, 'snooze'];

const currentStep = new AsyncLocalStorage<StepFrame>();
let runningInProcess = 0;

/**
 * Decides when the steps and waits of one delivery run. Steps run concurrently. Pauses are served one at a time while no step runs, in an
 * order that does not depend on timing.
 */
export class StepScheduler {
  readonly #warnings: ShapeWarnings;
  /** The calls that have not resolved or rejected yet. */
  readonly #pending = new Set<Call>();
  readonly #running = new Set<Promise<unknown>>();
  /** The pauses that have not been served yet, each with the function that starts it. */
  readonly #pauses = new Map<Pause, (served: Promise<void>) => void>();
  /** Pending while a pause is served. Once the job is waiting or the handler has thrown, it stays rejected. */
  #gate: Promise<void> | null = null;
  /** Set once a step has asked to stop the delivery. Only steps inside the running ones can still start. */
  #stopping: Promise<void> | null = null;
  #isClosed = false;
  #calls = 0;
  #failures = 0;

  constructor(private readonly port: ContextPort) {
    this.#warnings = new ShapeWarnings(port);
  }

  /** Whether the job is waiting or the handler has thrown. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the running step has no competitor. */
  get isAlone(): boolean {
    return this.#pending.size === 1 && this.#running.size === 1;
  }

  /** The pending calls, except those that the handler may have given up after a failure. */
  readonly awaited = (): Call[] => [...this.#pending].filter((call) => !this.isOvertaken(call));

  /** Registers a call, which is pending until `leave`. */
  enter(kind: Call['kind'], name: string): Call {
    const call = { kind, name, number: this.#calls++, depth: (runningStep()?.depth ?? -1) + 1, failuresBefore: this.#failures };
    this.#pending.add(call);
    if (this.port.hasReturned) this.warnOfPending();
    else if (!this.#isClosed) this.#warnings.called(call, this.awaited);
    return call;
  }

  leave(call: Call): void {
    this.#pending.delete(call);
  }

  warnOfPending(): void {
    if (!this.#isClosed) this.#warnings.returnedBefore(this.awaited());
  }

  /** Call this when the handler receives a final failure, a child that is not done or a timeout. */
  noteFailure(): void {
    this.#failures++;
  }

  /** Whether the handler has received a failure since it made this call. */
  isOvertaken(call: Call): boolean {
    return call.failuresBefore < this.#failures;
  }

  /** Resolves when the steps that are running now have finished. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#running);
  }

  /** Runs work that a pause must not interrupt. If the handler no longer awaits it, its failure is not an unhandled rejection. */
  track<T>(work: () => Promise<T>): Promise<T> {
    const outer = runningStep();
    const gate = outer ? null : (this.#gate ?? this.#stopping);
    if (gate) return handled(gate.then(() => this.track(work)));
    const step = {
      port: this.port,
      outer,
      isRunning: true,
      depth: outer ? outer.depth + 1 : 0,
      innerNames: outer?.innerNames,
      timeout: outer?.port === this.port ? outer.timeout : undefined,
      beforeSave: [],
    };
    runningInProcess++;
    const running = currentStep.run(step, work);
    const forget = (): void => {
      step.isRunning = false;
      this.#running.delete(running);
      // Before Node 24, an enabled AsyncLocalStorage slows down every promise of the process.
      if (--runningInProcess === 0) currentStep.disable();
    };
    this.#running.add(running);
    running.then(forget, forget);
    return running;
  }

  /** Resolves if the handler can continue, and otherwise throws `JobSuspended`. */
  pause(pause: Pause): Promise<void> {
    if (this.#isClosed) return this.#gate!;
    const served = new Promise<void>((resolve) => this.#pauses.set(pause, resolve));
    if (pause.rank === 'stop') this.#stopping ??= served;
    if (this.#pauses.size === 1) void this.#serve();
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
    const ask = (): Promise<boolean> => this.port.call('stop', { message: failureText(thrown, MAX_MESSAGE_LENGTH), outcome });
    await this.pause({ call, rank: 'stop', order: STOPS.indexOf(outcome?.verb), ask });
    throw thrown;
  }

  /** Rejects all pauses, and all further steps that are not inside a running one, with this error. */
  close(error: Error): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#gate = handled(Promise.reject(error));
    for (const start of this.#pauses.values()) start(this.#gate);
    this.#pauses.clear();
  }

  async #serve(): Promise<void> {
    while (this.#pauses.size > 0) {
      do {
        await this.idle();
        // This lets the handler react to those steps. If it throws, the job does not start to wait.
        await nextTurn();
      } while (this.#running.size > 0);
      if (this.#isClosed) return;
      const pauses = [...this.#pauses.keys()];
      const next = nextPause(pauses);
      this.#warnings.serving(next, pauses);
      const asking = this.#ask(next);
      const finished = (this.#gate = asking.catch(() => undefined));
      this.#pauses.get(next)!(asking);
      await finished;
      this.#pauses.delete(next);
    }
  }

  async #ask({ call, ask }: Pause): Promise<void> {
    try {
      if (await ask()) this.close(new JobSuspended(call.name));
    } finally {
      if (!this.#isClosed) this.#gate = null;
    }
    await this.#gate;
  }
}

/** Returns undefined outside of steps. */
export function runningStep(): StepFrame | undefined {
  const step = currentStep.getStore();
  return step?.isRunning ? step : undefined;
}

/** Whether `outer` encloses the step. An undefined `outer` stands for the handler, which encloses every step. */
export function isInside(step: StepFrame, outer: StepFrame | undefined): boolean {
  return step.outer === outer || (step.outer !== undefined && isInside(step.outer, outer));
}

/**
 * Call this when the application's code is about to receive an abort signal, after which it may stop early (R8).
 *
 * @param owner the step whose own signal is read
 */
export function noteSignalRead(port: ContextPort, owner?: StepFrame): void {
  // A callback of a shared pool can run in the async context of another job's step.
  const readers = [owner, runningStep()].filter((step) => step?.isRunning && step.port === port);
  if (readers.length === 0) port.signals.readsOutsideSteps++;
  for (const reader of readers) for (let step = reader; step?.port === port; step = step.outer) step.hasReadSignal = true;
  port.onSignalRead?.();
}

/** Keeps a rejection that the handler does not await from terminating the process. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

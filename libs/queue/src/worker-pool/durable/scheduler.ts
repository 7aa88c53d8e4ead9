import { AsyncLocalStorage } from 'node:async_hooks';
import { JobSuspended } from '../../handler/durable-context.js';
import { nextTurn } from '../../real-timers.js';

/** The step whose function is running in the current async context. */
export interface StepFrame {
  isRunning: boolean;
  /** How many steps enclose this one. */
  readonly depth: number;
  /** Set if this step, or one that encloses it, has its own attempts. It collects the names of the steps inside the attempt. */
  innerNames: string[] | undefined;
}

/**
 * What a branch of the handler can wait for, most urgent first. A final failure comes after the backoffs, so that the handler cannot undo the
 * work of a step that may still succeed.
 */
const RANKS = ['stop', 'backoff', 'failure', 'wait'] as const;

export interface Pause {
  readonly name: string;
  readonly rank: (typeof RANKS)[number];
  /** Within a rank, the lowest number goes first. */
  readonly order: number;
  /** Resolves with whether the job is now waiting. No step and no other pause runs in the meantime. */
  readonly ask: () => Promise<boolean>;
}

const currentStep = new AsyncLocalStorage<StepFrame>();
let runningInProcess = 0;

/**
 * Decides when the steps and waits of one delivery run. Steps run concurrently. Pauses are served one at a time while no step runs, in an
 * order that does not depend on timing.
 */
export class Scheduler {
  readonly #running = new Set<Promise<unknown>>();
  /** The pauses that have not been served yet, each with the function that starts it. */
  readonly #pauses = new Map<Pause, (served: Promise<void>) => void>();
  /** Pending while a pause is served. Once the job is waiting or the handler has thrown, it stays rejected. */
  #gate: Promise<void> | null = null;
  /** Set once a step has asked to stop the delivery. Only steps inside the running ones can still start. */
  #stopping: Promise<void> | null = null;
  #isClosed = false;

  /** Whether the job is waiting or the handler has thrown. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Runs work that a pause must not interrupt. If the handler no longer awaits it, its failure is not an unhandled rejection. */
  track<T>(work: () => Promise<T>): Promise<T> {
    const outer = runningStep();
    const gate = this.#gate ?? (outer ? null : this.#stopping);
    if (gate) return handled(gate.then(() => this.track(work)));
    const step = { isRunning: true, depth: outer ? outer.depth + 1 : 0, innerNames: outer?.innerNames };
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

  /** Resolves if the handler can continue, and otherwise throws `JobSuspended`. A pause of the rank `stop` must never resolve. */
  pause(pause: Pause): Promise<void> {
    if (this.#isClosed) return this.#gate!;
    const served = new Promise<void>((resolve) => this.#pauses.set(pause, resolve));
    if (pause.rank === 'stop') this.#stopping ??= served;
    if (this.#pauses.size === 1) void this.#serve();
    return served;
  }

  /** Rejects all pauses and all further steps with this error. */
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
        await Promise.allSettled(this.#running);
        // This lets the handler react to those steps. If it throws, the job does not start to wait.
        await nextTurn();
      } while (this.#running.size > 0);
      if (this.#isClosed) return;
      const next = [...this.#pauses.keys()].reduce((first, pause) => (isBefore(pause, first) ? pause : first));
      const asking = this.#ask(next);
      const finished = (this.#gate = asking.catch(() => undefined));
      this.#pauses.get(next)!(asking);
      await finished;
      this.#pauses.delete(next);
    }
  }

  async #ask({ name, ask }: Pause): Promise<void> {
    try {
      if (await ask()) this.close(new JobSuspended(name));
    } finally {
      if (!this.#isClosed) this.#gate = null;
    }
    await this.#gate;
  }
}

function isBefore(a: Pause, b: Pause): boolean {
  return a.rank === b.rank ? a.order < b.order : RANKS.indexOf(a.rank) < RANKS.indexOf(b.rank);
}

/** Returns undefined outside of steps. */
export function runningStep(): StepFrame | undefined {
  const step = currentStep.getStore();
  return step?.isRunning ? step : undefined;
}

/** Keeps a rejection that the handler does not await from terminating the process. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

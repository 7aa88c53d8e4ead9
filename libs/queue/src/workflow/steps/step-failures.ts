// The rules for the failures of steps that have no attempts of their own.
import { runAgain, savedError } from '../../handler/context-errors.js';
import { causesOf, errorFields } from '../../handler/failure-text.js';
import { asksForDelivery } from '../../handler/handler-outcome.js';
import type { SavedFailure } from '../saved/step-format.js';

/** Where failures are stored. */
export interface FailureStore {
  /** Saves the failure of a step, or forgets it. */
  write(name: string, failure: SavedFailure | undefined): Promise<unknown>;
  warn(message: string): Promise<void>;
}

/** What one delivery knows about a step that has failed, now or in an earlier delivery. */
interface FailedStep {
  /** What earlier deliveries have saved. */
  readonly inherited: SavedFailure | undefined;
  /** What the storage has now. */
  stored: SavedFailure | undefined;
  /** The failures that the handler has seen in this delivery. */
  seen: SavedFailure | undefined;
  /** The number of the last step that had started when this one failed. */
  failedAt: number;
}

/**
 * Keeps a handler on the path that it took after a step failed. The failure is saved once the handler moves on to another step or a wait, and
 * later deliveries get the same error without running the step. A failed attempt forgets it again, so that a retry repeats the step.
 */
export class StepFailures {
  readonly #steps = new Map<string, FailedStep>();
  /** For each error that a step has thrown, the number of that step. Steps are numbered as they start. */
  readonly #sources = new Map<unknown, number>();
  /** For each replayed error, the name of its step. */
  readonly #replayed = new Map<unknown, string>();
  /** The steps that have asked to run again. If the handler moves on, they are saved as forgotten failures, which causes a warning. */
  readonly #postponed = new Set<string>();
  #started = 0;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(private readonly store: FailureStore) {}

  /** Whether the next call of the step has failed in an earlier delivery. */
  willReplay(name: string, saved: SavedFailure | undefined): boolean {
    const { inherited, seen } = this.#steps.get(name) ?? { inherited: saved };
    return (seen?.calls ?? 0) < (inherited?.calls ?? 0);
  }

  isReplayed(error: unknown): boolean {
    return this.#replayed.has(error);
  }

  /** Runs a step that has no saved value, unless this call of it has failed in an earlier delivery. */
  async run<T>(name: string, saved: SavedFailure | undefined, work: () => Promise<T>): Promise<T> {
    const step = this.#steps.get(name) ?? { inherited: saved, stored: saved, seen: undefined, failedAt: 0 };
    const calls = (step.seen?.calls ?? 0) + 1;
    const number = ++this.#started;
    if (step.inherited && this.willReplay(name, saved)) {
      this.#steps.set(name, Object.assign(step, { seen: { ...step.inherited, calls } }));
      const error = savedError(step.inherited.error);
      this.#replayed.set(error, name);
      throw error;
    }
    try {
      const value = await work();
      // The saved value takes precedence, so this write only keeps the failure out of the list of steps.
      if (this.#steps.delete(name) && step.stored) await this.#inTurn(() => this.store.write(name, undefined));
      return value;
    } catch (error) {
      // A snooze, a rate limit and a shutdown ask for the step to run again.
      if (asksForDelivery(error)) {
        if (!step.stored) this.#postponed.add(name);
        throw error;
      }
      this.#steps.set(name, Object.assign(step, { seen: { error: errorFields(error), calls }, failedAt: this.#started }));
      this.#sources.set(error, Math.max(number, this.#sources.get(error) ?? 0));
      throw error;
    }
  }

  /** Saves the failures of all other steps. Call this before the step or wait with this name starts. */
  async saveBefore(next: string): Promise<void> {
    if (this.#steps.size + this.#postponed.size === 0) return;
    await this.#inTurn(async () => {
      for (const name of this.#postponed) if (this.#postponed.delete(name) && name !== next) await this.store.write(name, undefined);
      for (const [name, step] of this.#steps) {
        if (name !== next && (step.seen?.calls ?? 0) > (step.stored?.calls ?? 0)) await this.#write(name, step, step.seen);
      }
    });
  }

  /** Forgets what the next delivery must not replay, now that the handler has thrown. Resolves with the error to settle the job with. */
  async unwind(thrown: unknown): Promise<unknown> {
    if (asksForDelivery(thrown)) return thrown;
    const causes = causesOf(thrown);
    const escaped = causes.map((cause) => this.#replayed.get(cause)).find((name) => name !== undefined);
    const source = Math.max(...causes.map((cause) => this.#sources.get(cause) ?? 0));
    await this.#inTurn(async () => {
      for (const [name, step] of this.#steps) {
        if (name === escaped) await this.#write(name, step, undefined);
        else if (step.stored !== step.inherited && source <= step.failedAt) await this.#write(name, step, step.inherited);
      }
    });
    if (escaped === undefined) return thrown;
    await this.store.warn(
      `the saved failure of step '${escaped}' was not caught, so the step runs again. A saved error keeps its name, message and code, ` +
        'but not its class. Test one of those, or catch the error inside the step and return the outcome',
    );
    return runAgain(escaped);
  }

  async #write(name: string, step: FailedStep, failure: SavedFailure | undefined): Promise<void> {
    await this.store.write(name, failure);
    step.stored = failure;
  }

  /** Writes happen one at a time, so that a slow one cannot replace a newer one. */
  #inTurn(write: () => Promise<unknown>): Promise<unknown> {
    const writing = this.#lastWrite.then(write);
    this.#lastWrite = writing.catch(() => undefined);
    return writing;
  }
}

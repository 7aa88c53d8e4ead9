import { invalidArgument } from '../../handler/context-errors.js';
import type { FailureResponses } from '../steps/failure-responses.js';
import type { Call } from '../pending-calls.js';
import { runningStep } from '../step-frame.js';
import type { StepScheduler } from '../step-scheduler.js';
import { callPromise } from '../call-promise.js';
import type { Waits } from './waits.js';

const ENTRANT = Symbol('entrant');

interface Entrant {
  readonly races: Races;
  readonly call: Call;
  readonly outcome: Promise<unknown>;
  /** How many undecided races and other callbacks need the outcome of a wait. */
  needs: number;
  isClosed: boolean;
}

/**
 * Implements `ctx.race`. A losing wait is closed only while nothing else needs it, so several races can share a wait, and it can be awaited
 * later. A losing step keeps running.
 */
export class Races {
  constructor(
    private readonly scheduler: StepScheduler,
    private readonly waits: Waits,
    private readonly responses: FailureResponses,
  ) {}

  /** Returns the promise that the handler gets for a step or a wait. */
  admit<T>(call: Call, outcome: Promise<T>): Promise<T> {
    const entrant: Entrant = { races: this, call, outcome, needs: 0, isClosed: false };
    const promise: Promise<T> & { [ENTRANT]?: Entrant } = callPromise(outcome, () => this.#need(entrant));
    promise[ENTRANT] = entrant;
    return promise;
  }

  /** Throws `invalid_argument` at once, and otherwise resolves with the winner. */
  race(promises: readonly object[]): Promise<object> {
    // A promise that is rejected here has no other callback, and fails when its own waits do.
    if (Array.isArray(promises)) void Promise.allSettled(promises.filter((promise: object) => !this.#entrantOf(promise)));
    const entrants = this.#entrantsOf(promises).sort((a, b) => (a.call.finishedAs ?? Infinity) - (b.call.finishedAs ?? Infinity) || 0);
    for (const entrant of entrants) {
      entrant.call.races = (entrant.call.races ?? 0) + 1;
      this.#need(entrant);
    }
    const outcomes = entrants.map(({ call: { kind, name }, outcome }) =>
      outcome.then((value) => (kind === 'step' ? { name, value } : { name, ...(value as object) })),
    );
    return Promise.race(outcomes).finally(() => {
      for (const entrant of entrants) this.#release(entrant);
    });
  }

  #entrantsOf(promises: readonly object[]): Entrant[] {
    if (runningStep()) throw invalidArgument('waits', 'cannot be raced inside a step');
    if (!Array.isArray(promises) || promises.length === 0) throw invalidArgument('waits', 'must be an array of at least one step or wait');
    return Array.from(promises, (promise: object, i) => {
      const entrant = this.#entrantOf(promise);
      if (entrant) return entrant;
      throw invalidArgument(
        `waits[${i}]`,
        "must be the promise of this job's ctx.step, ctx.sleep, ctx.waitForSignal or ctx.children, without then() or results(). Race others with Promise.race",
      );
    });
  }

  #entrantOf(promise: unknown): Entrant | undefined {
    const entrant = (promise as { [ENTRANT]?: Entrant } | null | undefined)?.[ENTRANT];
    return entrant?.races === this ? entrant : undefined;
  }

  #need(entrant: Entrant): void {
    const { call } = entrant;
    if (call.kind === 'step') return this.responses.awaited(call);
    entrant.needs++;
    this.scheduler.need(call);
    if (entrant.isClosed && call.finishedAs === undefined) this.waits.reopen(call);
    entrant.isClosed = false;
  }

  #release(entrant: Entrant): void {
    const { call } = entrant;
    call.races!--;
    if (call.kind === 'step') return;
    entrant.isClosed = --entrant.needs === 0 && this.scheduler.calls.has(call);
    if (entrant.isClosed) this.waits.close(call);
  }
}

import { warnOnce, type ContextPort, type WaitState } from './context-port.js';
import type { Call } from './pause-order.js';
import { listed } from './shape-warnings.js';
import type { StepLog } from './step-log.js';
import type { StepScheduler } from './step-scheduler.js';

/** How many outcomes the handler has received, and how many of them were failures. */
interface Received {
  outcomes: number;
  failures: number;
}

/** Finds a sleep that is pending together with another wait. Next to a wait for a signal, it would never expire, or would hide the signal. */
export class RacedSleeps {
  readonly #received: Received = { outcomes: 0, failures: 0 };
  readonly #receivedBefore = new Map<Call, Received>();
  /** Version 1.1.0 has stored such waits, and their jobs must finish, including the later rounds of a loop. */
  #isAccepted = false;

  constructor(
    private readonly port: ContextPort,
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
  ) {}

  called(call: Call): void {
    if (call.kind !== 'step') this.#receivedBefore.set(call, { ...this.#received });
  }

  settled({ depth }: Call, hasFailed: boolean): void {
    if (depth > 0) return;
    this.#received.outcomes++;
    if (hasFailed) this.#received.failures++;
  }

  /** Call this when a wait is about to start, because all branches are blocked by then. Returns the reason if the job must not continue. */
  check(): string | undefined {
    const waits = this.scheduler.awaited().filter(({ kind }) => kind !== 'step');
    const sleeps = waits.filter(({ kind }) => kind === 'sleep');
    if (waits.length < 2 || sleeps.length === 0) return undefined;
    const race = waits
      .filter(({ kind }) => kind === 'signal')
      .flatMap((signal) => sleeps.filter((sleep) => this.#areRivals(sleep, signal)).map((sleep) => [sleep, signal]))[0];
    this.#isAccepted ||= race !== undefined && waits.some((wait) => this.#hasStarted(wait));
    if (race && !this.#isAccepted) return describe(race);
    warnOnce(this.port, 'raced sleep', describe(waits));
    return undefined;
  }

  /** The earlier call may be a leftover: a wait for a signal that has lost a race with a step, or a sleep whose branch has failed. */
  #areRivals(sleep: Call, signal: Call): boolean {
    const [beforeSleep, beforeSignal] = [this.#receivedBefore.get(sleep)!, this.#receivedBefore.get(signal)!];
    return beforeSleep.outcomes <= beforeSignal.outcomes && beforeSignal.failures <= beforeSleep.failures;
  }

  /** A call of `ctx.children` also saves its position while it enqueues them. */
  #hasStarted({ kind, name }: Call): boolean {
    const state = this.log.value<WaitState>(kind, name);
    return kind === 'children' ? state?.until !== undefined : state !== undefined;
  }
}

function describe(waits: readonly Call[]): string {
  return (
    `${listed(waits)} are pending together, but waits run one after the other, so a sleep cannot limit another wait. ` +
    'Use the option timeoutMs of that wait, or await one before you call the other'
  );
}

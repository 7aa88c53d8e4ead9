// The handler's side of `ctx.waitForSignal`. Taking a signal is saving a step, so a crash can neither lose a signal nor take it twice.
import type { SignalOutcome } from '../../handler/durable-context.js';
import { parseStored } from '../../job/job.js';
import type { SignalState } from '../../saved/step-format.js';
import type { ContextPort, SignalRequest } from '../run/context-port.js';
import type { StepLog } from './step-log.js';

/** The waits for signals in one delivery. */
export class SignalWaits {
  /** The saved waits, including those that this delivery does not reach. They are loaded on first use. */
  #saved: SignalState[] | null = null;
  /** Waits run one at a time in the order of the calls, so that no two of them take the same signal. */
  #earlierWaits: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly port: ContextPort,
    private readonly log: StepLog,
  ) {}

  async wait(name: string, signal: string, timeoutMs: number | undefined): Promise<SignalOutcome> {
    const earlier = this.#earlierWaits;
    const finishing = this.log
      .named('signal', name, (saved) => Promise.resolve(saved))
      .then(async (json) => {
        const state = json === undefined ? undefined : (parseStored(json) as SignalState);
        if (state?.seq !== undefined || state?.timedOut) return state;
        await earlier;
        return this.#take({ name, signal, timeoutMs, state });
      });
    this.#earlierWaits = Promise.allSettled([earlier, finishing]);
    return this.#outcomeOf(await finishing);
  }

  /** Resolves with the saved outcome, or throws `JobSuspended`. */
  async #take(request: Omit<SignalRequest, 'taken'>): Promise<SignalState> {
    const saved = (this.#saved ??= (await this.log.all('signal')).map((json) => parseStored(json) as SignalState));
    const taken = saved.flatMap(({ signal, seq }) => (signal === request.signal ? (seq ?? []) : []));
    await this.log.wait(request.name, async () => {
      const { outcome } = await this.port.call('waitForSignal', { ...request, taken });
      if (outcome !== null) saved.push(outcome);
      return outcome === null;
    });
    return saved.at(-1)!;
  }

  async #outcomeOf({ seq, value, omitted }: SignalState): Promise<SignalOutcome> {
    if (seq === undefined) return { timedOut: true };
    return { timedOut: false, value: omitted ? parseStored((await this.port.call('readSignal', { seq })).text) : value };
  }
}

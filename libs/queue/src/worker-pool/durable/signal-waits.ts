// The handler's side of `ctx.waitForSignal`. Taking a signal is saving a step, so a crash can neither lose a signal nor take it twice.
import type { SignalOutcome } from '../../handler/durable-context.js';
import { parseStored } from '../../job/job.js';
import type { SignalState } from '../../job/step-format.js';
import type { ContextPort } from '../run/context-port.js';
import type { StepLog } from './step-log.js';

/** The waits for signals in one delivery. */
export class SignalWaits {
  /** The saved waits, including those that this delivery does not reach. They are loaded on first use. */
  #saved: SignalState[] | null = null;

  constructor(
    private readonly port: ContextPort,
    private readonly log: StepLog,
  ) {}

  async wait(name: string, signal: string, timeoutMs: number | undefined): Promise<SignalOutcome> {
    const json = await this.log.named('signal', name, (saved) => Promise.resolve(saved));
    let state = json === undefined ? undefined : (parseStored(json) as SignalState);
    if (state?.seq === undefined && !state?.timedOut) {
      // The log runs these callbacks one at a time, so concurrent waits cannot take the same signal.
      await this.log.wait(name, async () => {
        this.#saved ??= (await this.log.all('signal')).map((saved) => parseStored(saved) as SignalState);
        const taken = this.#saved.flatMap((other) => (other.signal === signal ? (other.seq ?? []) : []));
        const { outcome } = await this.port.call('waitForSignal', { name, signal, timeoutMs, state, taken });
        if (outcome === null) return true;
        this.#saved.push(outcome);
        state = outcome;
        return false;
      });
    }
    return this.#outcomeOf(state!);
  }

  async #outcomeOf({ seq, value, omitted }: SignalState): Promise<SignalOutcome> {
    if (seq === undefined) return { timedOut: true };
    return { timedOut: false, value: omitted ? parseStored((await this.port.call('readSignal', { seq })).text) : value };
  }
}

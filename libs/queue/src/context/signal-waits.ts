// The handler's side of `ctx.waitForSignal`. Taking a signal is saving a step, so a crash can neither lose a signal nor take it twice.
import { strictJson } from '../handler/context-errors.js';
import type { SignalDefinition, SignalOutcome } from '../handler/durable-context.js';
import { shorten } from '../handler/failure-text.js';
import { parseStored } from '../job/job.js';
import { stringify } from '../job/json-text.js';
import { validate, type Schema } from '../job/schema.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import type { SignalState } from '../saved/step-format.js';
import type { ContextPort, SignalRequest } from './context-port.js';
import type { StepLog } from './step-log.js';

/** Every delivery loads all steps, so a step copies the value of its signal only up to this many characters. */
export const MAX_COPIED_SIGNAL = 1024;
/** The output of a schema cannot be read from the signal, so it is copied up to this many bytes. The rest is for the skipped signals. */
const MAX_COPIED_OUTPUT = 32 * 1024;
/** A job can have 1,000 signals, and their reasons would not fit in one saved value. */
const MAX_REASONS = 20;
const MAX_REASON_LENGTH = 200;

class InvalidSignal extends Error {}

/** The waits for signals in one delivery. */
export class SignalWaits {
  /** The saved waits, including those that this delivery does not reach. They are parsed on first use. */
  #saved: SignalState[] | null = null;

  constructor(
    private readonly port: ContextPort,
    private readonly log: StepLog,
  ) {}

  /** @param inTurn calls `ask` when no other wait is running, so that no two of them take the same signal */
  async wait(
    name: string,
    { name: signal, schema }: SignalDefinition,
    timeoutMs: number | undefined,
    inTurn: (ask: () => Promise<boolean>) => Promise<void>,
  ): Promise<SignalOutcome> {
    let state = await this.log.named('signal', name, () => this.log.value<SignalState>('signal', name));
    if (state?.until === undefined && state?.seq === undefined) rejectTimestamp('timeoutMs', timeoutMs);
    await inTurn(async () => {
      if (state?.seq === undefined && !state?.timedOut) state = await this.#take({ name, signal, timeoutMs, state }, schema);
      return state === undefined;
    });
    if (state!.seq === undefined) return { timedOut: true };
    const value = await this.#valueOf(state!);
    return { timedOut: false, value: state!.isTransformed && schema ? await outputOf(schema, value) : value };
  }

  /** Resolves with the saved outcome, or with undefined if the job is now waiting. */
  async #take(request: Omit<SignalRequest, 'taken'>, schema: Schema | undefined): Promise<SignalState | undefined> {
    const { name, signal } = request;
    const saved = (this.#saved ??= this.log.all<SignalState>('signal'));
    for (let { state } = request; ;) {
      const waits = [...saved, ...(state ? [state] : [])].filter((wait) => wait.signal === signal);
      const taken = [...new Set(waits.flatMap((wait) => [wait, ...(wait.skipped ?? [])]).flatMap(({ seq }) => seq ?? []))];
      const { outcome, until } = await this.port.call('waitForSignal', { ...request, state, taken });
      if (outcome === null) return undefined;
      try {
        const finished = { ...(schema && !outcome.timedOut ? await this.#validated(outcome, schema) : outcome), skipped: state?.skipped };
        await this.log.save('signal', name, finished);
        saved.push(finished);
        return finished;
      } catch (error) {
        if (!(error instanceof InvalidSignal)) throw error;
        const skipped = [...(state?.skipped ?? []), { seq: outcome.seq!, reason: shorten(error.message, MAX_REASON_LENGTH) }];
        state = { signal, until, skipped: skipped.map((skip, i) => (i < skipped.length - MAX_REASONS ? { seq: skip.seq } : skip)) };
      }
    }
  }

  async #validated(received: SignalState, schema: Schema): Promise<SignalState> {
    const { signal, seq, at } = received;
    const input = await this.#valueOf(received);
    const inputJson = stringify(input);
    const value = await outputOf(schema, input);
    const json = stringify(value);
    if (json === inputJson) return received;
    return Buffer.byteLength(json ?? '') <= MAX_COPIED_OUTPUT
      ? { signal, seq, at, value }
      : { signal, seq, at, omitted: true, isTransformed: true };
  }

  async #valueOf({ seq, value, omitted }: SignalState): Promise<unknown> {
    return omitted ? parseText((await this.port.call('readSignal', { seq: seq! })).text) : value;
  }
}

/** Resolves with the JSON form of the schema's output. */
async function outputOf(schema: Schema, input: unknown): Promise<unknown> {
  const { value } = await validate(schema, input, 'value', (field, problem) => new InvalidSignal(`${field} ${problem}`));
  return parseText(strictJson(value, "the output of the signal's schema"));
}

function parseText(json: string): unknown {
  return json === '' ? undefined : parseStored(json);
}

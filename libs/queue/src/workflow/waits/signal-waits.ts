// The handler's side of `ctx.waitForSignal`. Taking a signal is saving a step, so a crash can neither lose a signal nor take it twice.
import { strictJson } from '../../handler/context-errors.js';
import type { SignalOutcome } from '../../handler/durable-context.js';
import { shorten } from '../../handler/failure-text.js';
import { parseStored } from '../../job/job.js';
import { stringify } from '../../job/json-text.js';
import { validate, type Schema } from '../../job/schema.js';
import type { SignalState } from '../saved/step-format.js';
import { warnOnce, type ContextPort, type WaitStatus } from '../context-port.js';
import type { Call, PendingCalls } from '../pending-calls.js';
import { listed } from '../shape-warnings.js';
import type { StepLog } from '../step-log.js';

/** Every delivery loads all steps, so a step copies the value of its signal only up to this many characters. */
const MAX_COPIED_SIGNAL = 1024;
/** The output of a schema cannot be read from the signal, so it is copied up to this many bytes. The rest is for the skipped signals. */
const MAX_COPIED_OUTPUT = 32 * 1024;
/** A job can have 1,000 signals, and their reasons would not fit in one saved value. */
const MAX_REASONS = 20;
const MAX_REASON_LENGTH = 200;
const NONE: ReadonlySet<number> = new Set();

class InvalidSignal extends Error {}

/** Decides which signals the waits of one delivery can take, and saves what they have taken. */
export class SignalWaits {
  /** For each signal, the `seq` of those that a wait has taken or skipped. That includes the waits that this delivery does not reach. */
  #taken: Map<string, Set<number>> | undefined;
  /** For each signal, the newest wait that has received one, and how many waits had finished before it. */
  readonly #lastTakers = new Map<string, { call: Call; waits: number }>();
  /** For each signal, the last wait that has taken one next to a step although it may have lost a race, and the outcomes up to its own. */
  readonly #doubtfulTakers = new Map<string, { call: Call; outcomes: number }>();

  constructor(
    private readonly port: ContextPort,
    private readonly log: StepLog,
    private readonly calls: PendingCalls,
  ) {}

  taken(signal: string): ReadonlySet<number> {
    if (!this.#taken) {
      this.#taken = new Map();
      for (const state of this.log.all<SignalState>('signal')) this.#noteTaken(state);
    }
    return this.#taken.get(signal) ?? NONE;
  }

  /**
   * Whether a later round of a loop has taken a signal ahead of this wait, and the handler now waits for something newer. The wait then takes
   * no signal, or each old round would swallow one message.
   *
   * @param newest how many waits had finished when the newest pending wait was called
   */
  staysBehind(wait: Call, signal: string, newest: number): boolean {
    const taker = this.#lastTakers.get(signal);
    return taker !== undefined && wait.after.waits < taker.call.after.waits && newest > taker.waits;
  }

  /** Saves the outcome of a wait, unless its schema rejects the signal. Resolves with the new state of the wait. */
  async take(
    name: string,
    state: SignalState,
    status: WaitStatus,
    schema: Schema | undefined,
    turn: number | undefined,
  ): Promise<SignalState> {
    const { signal, skipped } = state;
    const { until } = status;
    let next: SignalState;
    try {
      const outcome = status.signal ? await this.#received(signal, status.signal, schema) : { signal, until, timedOut: true as const };
      next = this.log.stamped<SignalState>({ ...outcome, skipped, turn, place: state.place });
      await this.log.save('signal', name, next);
    } catch (error) {
      if (!(error instanceof InvalidSignal)) throw error;
      const all = [...(skipped ?? []), { seq: status.signal!.seq, reason: shorten(error.message, MAX_REASON_LENGTH) }];
      // Without `isOpen`, the next round saves this state.
      next = this.log.stamped<SignalState>({
        signal,
        until,
        skipped: all.map((skip, i) => (i < all.length - MAX_REASONS ? { seq: skip.seq } : skip)),
      });
    }
    this.#noteTaken(next);
    return next;
  }

  /** Warns if the loser of a race may have taken the signal of this wait. A wait that reacts to the taker is the next round of a loop. */
  called(call: Call, signal: string): void {
    const taker = this.#doubtfulTakers.get(signal);
    if (!taker || call.after.outcomes <= taker.outcomes) return;
    const problem = `${listed([taker.call])} has taken a signal, which ${listed([call])} does not get`;
    warnOnce(this.port, 'signal taken', `${problem}. If it had lost a race by then, use ctx.race`);
  }

  /** Call this just before the handler receives the outcome. */
  received(call: Call, { signal, seq, timedOut, place }: SignalState): void {
    const { received } = this.calls;
    call.hasTimedOut = timedOut;
    if (timedOut) received.setbacks++;
    if (seq === undefined) return;
    if (call.after.waits >= (this.#lastTakers.get(signal)?.call.after.waits ?? 0))
      this.#lastTakers.set(signal, { call, waits: received.waits });
    if (place && !call.races && this.calls.hasMissed(call, 'outcomes'))
      this.#doubtfulTakers.set(signal, { call, outcomes: received.outcomes + 1 });
  }

  /** Resolves with what the handler receives for a wait that has finished. */
  async outcomeOf(state: SignalState, schema: Schema | undefined): Promise<SignalOutcome> {
    if (state.seq === undefined) return { timedOut: true };
    const value = state.omitted ? parseText(await this.#read(state.seq)) : state.value;
    return { timedOut: false, value: state.isTransformed && schema ? await outputOf(schema, value) : value };
  }

  #noteTaken({ signal, seq, skipped = [] }: SignalState): void {
    const taken = this.#taken?.getOrInsert(signal, new Set());
    for (const each of [{ seq }, ...skipped]) if (each.seq !== undefined) taken?.add(each.seq);
  }

  async #received(signal: string, { seq, at, text }: NonNullable<WaitStatus['signal']>, schema: Schema | undefined): Promise<SignalState> {
    const json = text ?? (await this.#read(seq));
    if (schema) {
      const input = parseText(json);
      const inputJson = stringify(input);
      const value = await outputOf(schema, input);
      const outputJson = stringify(value);
      if (outputJson !== inputJson)
        return Buffer.byteLength(outputJson ?? '') <= MAX_COPIED_OUTPUT
          ? { signal, seq, at, value }
          : { signal, seq, at, omitted: true, isTransformed: true };
    }
    return json.length > MAX_COPIED_SIGNAL ? { signal, seq, at, omitted: true } : { signal, seq, at, value: parseText(json) };
  }

  async #read(seq: number): Promise<string> {
    return (await this.port.call('readSignal', { seq })).text;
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

import type { AnyTransaction } from '@orchd/storage/core';
import { fatal, invalidArgument, strictJson, waitCall } from '../handler/context-errors.js';
import { parseStored } from '../job/job.js';
import { findHiddenContent } from '../job/hidden-content.js';
import { TOO_LONG } from '../job/json-text.js';
import { isReserved, RESERVED } from './saved/reserved.js';
import {
  CULPRIT_PREFIX,
  readStep,
  stepKey,
  stepText,
  type Phased,
  type Step,
  type StepKind,
  type StoredKind,
  type SuspendedState,
} from './saved/step-format.js';
import { readNote, type StepPlace } from './saved/step-note.js';
import { RETRIED_CHILDREN, warnOnce, type ContextPort, type DeliveryFacts, type DurableCalls } from './context-port.js';
import { runningStep } from './step-frame.js';
import type { StepScheduler } from './step-scheduler.js';

const MAX_NAMES = 1000;
const MAX_NAME_LENGTH = 255;
/** This is `LIMITS.savedBytes`, which a sandbox cannot import. */
const SMALL_BYTES = 64 * 1024;
const LARGE_BYTES = 1024 * 1024;
/** Every delivery loads all values of its job, so the large ones have a limit together. */
const ALL_LARGE_BYTES = 16 * LARGE_BYTES;
const NAMED_KINDS: readonly StoredKind[] = ['step', 'sleep', 'children', 'signal'];

/** Whether the value shows that a step or a wait was called. A forgotten failure does not. */
function isCall({ kind, json }: Pick<Step, 'kind' | 'json'>): boolean {
  return kind === 'failure' || kind === 'attempts' ? json !== '' : NAMED_KINDS.includes(kind);
}

/** The saved values of one delivery, on the handler's side. The synchronous methods can be used once `load` has resolved. */
export class StepLog {
  facts!: DeliveryFacts;
  /** By the name of the step. A place is saved with the step's value or failure. */
  readonly places = new Map<string, StepPlace>();
  /** The values that orchd had saved for its own use when the delivery started, by name. */
  readonly reserved = new Map<string, string>();
  /** Every name that this delivery has called. */
  readonly called = new Set<string>();
  /** The last error about a value that cannot be saved, although the work that produced it stays done. */
  unsavable: Error | null = null;
  #loading: Promise<void> | null = null;
  /** By storage key. */
  readonly #saved = new Map<string, Step>();
  /** The sizes of the large values, by storage key. */
  readonly #largeBytes = new Map<string, number>();
  readonly #usedNames = new Set<string>();
  /** The keys that count toward the limit, whether they are saved yet or not. */
  readonly #keys = new Set<string>();
  /** When the steps started that failed an attempt of the job or were interrupted, by name. */
  readonly #culprits = new Map<string, number>();
  /** When the last outcome of a top-level call was saved. An older culprit may have been nested in that call. */
  #progressedAt = 0;
  #lastTurn = 0;

  constructor(
    private readonly port: ContextPort,
    private readonly scheduler: StepScheduler,
    /** Whether this delivery runs `onCancel` instead of the handler. */
    readonly inCleanUp: boolean,
  ) {}

  load(): Promise<void> {
    return (this.#loading ??= this.#readAll());
  }

  /** Reserves a name and tracks `work`, which gets the saved JSON. A failure frees the name, so that the handler can try again. */
  named<T>(kind: StepKind, name: string, work: (saved: string | undefined) => T | Promise<T>): Promise<T> {
    const outer = runningStep();
    this.called.add(name);
    return this.scheduler.track(async () => {
      if (typeof name === 'function' || Array.isArray(name)) throw invalidArgument('name', 'is missing. Pass it as the first argument');
      if (typeof name !== 'string' || name === '' || name.length > MAX_NAME_LENGTH) {
        throw invalidArgument('name', `must be a string of 1..${MAX_NAME_LENGTH} characters`);
      }
      if (outer && kind !== 'step') throw invalidArgument('name', `${waitCall(kind, name)} cannot be called inside a step`);
      if (this.#usedNames.has(name))
        throw invalidArgument('name', `'${name}' is used twice. In a loop, add the index or an id to the name`);
      this.#usedNames.add(name);
      outer?.innerNames?.push(name);
      try {
        await this.load();
        this.#reserve(stepKey(kind, name), name);
        this.port.signals.throwIfStopped(outer !== undefined);
        return await work(this.get(kind, name));
      } catch (error) {
        this.#usedNames.delete(name);
        throw error;
      }
    });
  }

  /** Lets this delivery use the names again. */
  free(names: readonly string[]): void {
    for (const name of names) this.#usedNames.delete(name);
  }

  /** The JSON that this delivery last saved or read under the name. */
  get(kind: StoredKind, name: string): string | undefined {
    return this.#saved.get(stepKey(kind, name))?.json;
  }

  value<T>(kind: StoredKind, name: string): T | undefined {
    const json = this.get(kind, name);
    return json ? (parseStored(json) as T) : undefined;
  }

  /** Every value of one kind that this delivery has saved or read. */
  all<T>(kind: StoredKind): T[] {
    return [...this.#saved.values()].filter((step) => step.kind === kind && step.json !== '').map(({ json }) => parseStored(json) as T);
  }

  /** Records in a value whether the clean-up has saved it. */
  stamped<T extends Phased>(value: T): T {
    return this.inCleanUp ? { ...value, inCleanUp: true } : value;
  }

  /** Whether an earlier delivery got as far as a step or a wait that is not among these names. */
  hasBeyond(names: ReadonlySet<string>): boolean {
    const isBeyond = (name: string): boolean => !names.has(name) && name !== RETRIED_CHILDREN;
    return (
      [...this.#saved.values()].some((step) => isCall(step) && isBeyond(step.name) && !this.places.get(step.name)?.isNested) ||
      [...this.#culprits].some(([name, startedAt]) => startedAt >= this.#progressedAt && isBeyond(name))
    );
  }

  /** Gives a step the next turn, after those of all earlier deliveries. */
  place(name: string, isNested: boolean): number {
    this.places.set(name, { turn: this.nextTurn(), isNested });
    return this.#lastTurn;
  }

  nextTurn(): number {
    return ++this.#lastTurn;
  }

  /** Asks the storage, because only it knows whether a transaction was committed. */
  async reread(kind: StepKind, name: string): Promise<string | undefined> {
    const key = stepKey(kind, name);
    const { text } = await this.port.call('readStep', { key });
    if (text === null) return undefined;
    this.#saved.set(key, readStep(key, text));
    return this.get(kind, name);
  }

  /** Resolves with the value's JSON when it is durable, or when it is part of the transaction. */
  async save(kind: StoredKind, name: string, value: unknown, transaction?: AnyTransaction): Promise<string> {
    // Another attempt would repeat the step's side effects, only to fail in the same way.
    const reject = (field: string, problem: string): Error => fatal(invalidArgument(field, `${problem} (in ${kind} '${name}')`));
    const field = kind === 'cursor' ? 'cursor' : 'value';
    const key = stepKey(kind, name);
    try {
      const fail = (path: string, problem: string): Error => reject(path, problem.endsWith(TOO_LONG) ? this.#limitText : problem);
      const json = strictJson(value, field, fail, kind === 'step' || kind === 'cursor' ? 'step' : undefined);
      const hidden = findHiddenContent(value);
      if (hidden)
        warnOnce(this.port, `lost ${hidden}`, `${kind} '${name}' loses ${hidden} when it is saved as JSON. Return a plain object`);
      const text = stepText(name, json);
      await this.load();
      const problem = this.#weigh(key, this.facts.hasLargeSaves ? json : text);
      if (problem) throw reject(field, problem);
      const place = kind === 'step' || kind === 'failure' ? this.places.get(name) : undefined;
      await this.port.call('saveStep', { key, text, transaction, place });
      if (transaction === undefined) this.#saved.set(key, { kind, name, json });
      if (isCall({ kind, json })) this.#culprits.clear();
      return json;
    } catch (thrown) {
      // An encrypted value can be too large for the storage, although it was within the limit here.
      const { field: rejected, problem } = Object(thrown) as { field?: string; problem?: string };
      const error = rejected === 'text' && problem !== undefined ? reject(field, problem) : thrown;
      if (transaction === undefined) this.unsavable = error as Error;
      throw error;
    }
  }

  /** The oldest version of the handler that may run the job, or 0 if it has saved none. */
  get version(): number {
    return Number(this.reserved.get(RESERVED.version) ?? 0);
  }

  /** A handler without the option `version` raises nothing, because it would lock itself out. */
  async raiseVersion(version: number): Promise<void> {
    if (version <= this.version || this.port.workflow.version === undefined) return;
    await this.saveReserved(RESERVED.version, String(version));
    this.reserved.set(RESERVED.version, String(version));
  }

  saveReserved(key: string, text: string): Promise<void> {
    return this.port.call('saveStep', { key, text });
  }

  /** A cursor can be serialized before the facts have been read. */
  get #limit(): number {
    return this.facts?.hasLargeSaves === false ? SMALL_BYTES : LARGE_BYTES;
  }

  get #limitText(): string {
    return `must not exceed ${this.#limit} bytes as JSON`;
  }

  /** Counts the value toward the job's limit, or returns why it is too large. */
  #weigh(key: string, text: string): string | undefined {
    const bytes = Buffer.byteLength(text);
    if (bytes > this.#limit) return `${this.#limitText}, but has ${bytes}`;
    this.#largeBytes.delete(key);
    if (bytes <= SMALL_BYTES) return undefined;
    const total = [...this.#largeBytes.values()].reduce((sum, other) => sum + other, bytes);
    if (total > ALL_LARGE_BYTES)
      return `has ${bytes} bytes, but a job's values above 64 KiB must not exceed ${ALL_LARGE_BYTES} bytes together`;
    this.#largeBytes.set(key, bytes);
    return undefined;
  }

  #reserve(key: string, name: string): void {
    // A clean-up may have to undo each step of its handler.
    if (this.#keys.size >= MAX_NAMES * (this.inCleanUp ? 2 : 1) && !this.#keys.has(key)) {
      const problem = `'${name}' exceeds the limit of ${MAX_NAMES} names per job. Use ctx.save or ctx.children for long loops`;
      throw invalidArgument('name', problem);
    }
    this.#keys.add(key);
  }

  async #readAll(): Promise<void> {
    for (let cursor: string | null = ''; cursor !== null;) {
      const { page, facts }: DurableCalls['listSteps']['result'] = await this.port.call('listSteps', { cursor });
      this.facts = facts;
      for (const { name: key, text, note } of page.values) {
        if (isReserved(key)) this.reserved.set(key, text ?? '');
        else this.#add(key, readStep(key, text ?? ''), note);
      }
      cursor = page.nextCursor;
    }
    // A job that has left no trace yet starts on this version of the code.
    if (this.#saved.size === 0 && this.version === 0) await this.raiseVersion(this.port.workflow.version ?? 0);
  }

  #add(key: string, step: Step, note: string | undefined): void {
    const { kind, name, json } = step;
    // A refund that has failed in the handler gets new attempts in the clean-up, and a sleep gets a new deadline.
    if (this.inCleanUp && ['attempts', 'failure', 'sleep'].includes(kind) && !(json && (parseStored(json) as Phased).inCleanUp)) return;
    this.#saved.set(key, step);
    this.#weigh(key, json);
    if (NAMED_KINDS.includes(kind)) this.#keys.add(key);
    const { place, startedAt = 0, savedAt = 0 } = readNote(note) ?? {};
    if (key.startsWith(CULPRIT_PREFIX)) this.#culprits.set(name, startedAt);
    else if (isCall(step) && !place?.isNested) this.#progressedAt = Math.max(this.#progressedAt, savedAt);
    if (place && (kind === 'step' || !this.places.has(name))) this.places.set(name, place);
    const wait = kind !== 'step' && NAMED_KINDS.includes(kind) ? this.value<SuspendedState>(kind, name) : undefined;
    this.#lastTurn = Math.max(this.#lastTurn, (place ?? wait?.place)?.turn ?? 0);
  }
}

import { AsyncLocalStorage } from 'node:async_hooks';
import type { SavedPage, Transaction } from '@orchd/storage';
import { JobSuspended } from '../../handler/durable-context.js';
import { parseStored } from '../../job/job.js';
import {
  readStep,
  stepKey,
  stepText,
  withoutReserved,
  type SavedFailure,
  type StepKind,
  type StoredKind,
} from '../../saved/step-format.js';
import { nextTurn } from '../../real-timers.js';
import type { ContextPort } from '../run/context-port.js';
import { fatal, invalidArgument, StepFailures, strictJson, waitCall } from './errors.js';

const MAX_NAMES = 1000;
const MAX_NAME_LENGTH = 255;
/** This is `LIMITS.savedBytes`, which a sandbox cannot import. */
const MAX_BYTES = 64 * 1024;

/** Detects a wait inside a step, where each would wait for the other forever. */
const currentStep = new AsyncLocalStorage<{ isRunning: boolean }>();
let runningInProcess = 0;

/** The saved steps of one delivery, on the handler's side. It also keeps steps and waits from overlapping. */
export class StepLog {
  /** JSON by storage key. It is loaded on first use. */
  #loading: Promise<Map<string, string>> | null = null;
  readonly #usedNames = new Set<string>();
  /** The keys that count toward the limit, whether they are saved yet or not. */
  readonly #keys = new Set<string>();
  readonly #running = new Set<Promise<unknown>>();
  /** Pending while the pool decides about a wait. Once the job is waiting or the handler has thrown, it stays rejected. */
  #gate: Promise<void> | null = null;

  readonly #failures = new StepFailures({
    write: (name, failure) => this.save('failure', name, failure),
    warn: (message) => this.port.call('warn', { message }),
  });

  constructor(private readonly port: ContextPort) {
    port.unwind = async (thrown) => {
      // Branches of the handler that are still running must not start a step or a wait.
      this.#gate ??= handled(Promise.reject(new Error('the handler has already thrown')));
      // A job that was cancelled or taken from its worker has not failed, and keeps its failures as it keeps its steps.
      return port.signals.signal.aborted ? thrown : this.#failures.unwind(thrown).catch(() => thrown);
    };
  }

  /** Resolves with the JSON of a step's value. `work` is called only if the step has neither a saved value nor a saved failure. */
  step(name: string, work: () => Promise<string>): Promise<string> {
    return this.named('step', name, async (saved) => {
      if (saved !== undefined) return saved;
      await this.port.call('confirmLease', { starting: stepKey('step', name) });
      const failure = await this.get('failure', name);
      this.port.signals.signal.throwIfAborted();
      return this.#failures.run(name, failure ? (parseStored(failure) as SavedFailure) : undefined, work);
    });
  }

  /** Runs work that a wait must not interrupt. If the handler no longer awaits it, its failure is not an unhandled rejection. */
  track<T>(work: () => Promise<T>): Promise<T> {
    if (this.#gate) return handled(this.#gate.then(() => this.track(work)));
    const step = { isRunning: true };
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

  /** Reserves a name and tracks `work`, which gets the saved JSON. A failure frees the name, so that the handler can try again. */
  named<T>(kind: StepKind, name: string, work: (saved: string | undefined) => Promise<T>): Promise<T> {
    const isNested = isInsideStep();
    return this.track(async () => {
      if (typeof name !== 'string' || name === '' || name.length > MAX_NAME_LENGTH) {
        throw invalidArgument('name', `must be a string of 1..${MAX_NAME_LENGTH} characters`);
      }
      if (isNested && kind !== 'step') throw invalidArgument('name', `${waitCall(kind, name)} cannot be called inside a step`);
      if (this.#usedNames.has(name))
        throw invalidArgument('name', `'${name}' is used twice. In a loop, add the index or an id to the name`);
      this.#usedNames.add(name);
      try {
        const saved = await this.#reserve(kind, name);
        this.port.signals.signal.throwIfAborted();
        await this.#failures.saveBefore(name);
        return await work(saved);
      } catch (error) {
        this.#usedNames.delete(name);
        throw error;
      }
    });
  }

  /** The JSON that this delivery last saved or read under the name. */
  async get(kind: StoredKind, name: string): Promise<string | undefined> {
    return (await this.#load()).get(stepKey(kind, name));
  }

  /** The JSON of every value of one kind that this delivery has saved or read. */
  async all(kind: StepKind): Promise<string[]> {
    return [...(await this.#load())].filter(([key]) => key.startsWith(kind)).map(([, json]) => json);
  }

  /** Asks the storage, because only it knows whether a transaction was committed. */
  async reread(kind: StepKind, name: string): Promise<string | undefined> {
    const key = stepKey(kind, name);
    const { text } = await this.port.call('readStep', { key });
    return text === null ? undefined : readStep(key, text).json;
  }

  /** Resolves with the value's JSON when it is durable, or when it is part of the transaction. */
  async save(kind: StoredKind, name: string, value: unknown, transaction?: Transaction): Promise<string> {
    // Another attempt would repeat the step's side effects, only to fail in the same way.
    const unsavable = (field: string, problem: string): Error => fatal(invalidArgument(field, `${problem} (in ${kind} '${name}')`));
    const field = kind === 'cursor' ? 'cursor' : 'value';
    const json = strictJson(value, field, unsavable);
    const text = stepText(name, json);
    const bytes = Buffer.byteLength(text);
    if (bytes > MAX_BYTES) throw unsavable(field, `must not exceed ${MAX_BYTES} bytes as JSON, but has ${bytes}`);
    const key = stepKey(kind, name);
    const saved = await this.#load();
    await this.port.call('saveStep', { key, text, transaction });
    if (transaction === undefined) saved.set(key, json);
    return json;
  }

  /**
   * Lets running steps save their values first. Resolves if the handler can continue, and otherwise throws `JobSuspended`.
   *
   * @param ask resolves with whether the job is now waiting. No step and no other wait runs in the meantime.
   */
  async wait(name: string, ask: () => Promise<boolean>): Promise<void> {
    do {
      await Promise.allSettled(this.#running);
      await this.#gate;
      // If one of those steps has failed, this lets the handler throw before the job starts to wait.
      await nextTurn();
    } while (this.#running.size > 0 || this.#gate);
    this.#gate = this.#ask(name, ask);
    await this.#gate;
  }

  async #ask(name: string, ask: () => Promise<boolean>): Promise<void> {
    let isWaiting = false;
    try {
      // A step that ran next to this wait may have failed since the wait was called.
      await this.#failures.saveBefore(name);
      isWaiting = await ask();
    } finally {
      if (!isWaiting) this.#gate = null;
    }
    if (isWaiting) throw new JobSuspended(name);
  }

  async #reserve(kind: StepKind, name: string): Promise<string | undefined> {
    const saved = await this.#load();
    const key = stepKey(kind, name);
    if (this.#keys.size >= MAX_NAMES && !this.#keys.has(key)) {
      throw invalidArgument(
        'name',
        `'${name}' exceeds the limit of ${MAX_NAMES} names per job. Use ctx.save or ctx.children for long loops`,
      );
    }
    this.#keys.add(key);
    return saved.get(key);
  }

  #load(): Promise<Map<string, string>> {
    return (this.#loading ??= this.#readAll());
  }

  async #readAll(): Promise<Map<string, string>> {
    const saved = new Map<string, string>();
    for (let cursor: string | null = ''; cursor !== null;) {
      const page: SavedPage = await this.port.call('listSteps', { cursor });
      for (const { name: key, text } of withoutReserved(page.values)) {
        const { kind, json } = readStep(key, text ?? '');
        saved.set(key, json);
        if (kind !== 'cursor' && kind !== 'failure') this.#keys.add(key);
      }
      cursor = page.nextCursor;
    }
    return saved;
  }
}

export function isInsideStep(): boolean {
  return currentStep.getStore()?.isRunning === true;
}

/** Keeps a rejection that the handler does not await from terminating the process. */
export function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

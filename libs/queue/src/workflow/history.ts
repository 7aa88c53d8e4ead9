import { savedError } from '../handler/context-errors.js';
import type { ChildOutcome } from '../handler/durable-context.js';
import { causesOf, withResponseOf } from '../handler/failure-text.js';
import { replayedMessage } from './saved/stored-messages.js';
import type { Job } from '../job/job.js';
import { RESERVED, seenChild, wasRetriedSince } from './saved/reserved.js';
import { failedChildrenValue, type SavedAttempts } from './saved/step-format.js';
import type { ContextPort } from './context-port.js';
import { OutcomeOrder } from './outcome-order.js';
import { pseudoCall, type Call } from './pending-calls.js';
import { runningStep, type StepFrame } from './step-frame.js';
import type { StepScheduler } from './step-scheduler.js';
import { StepFailures } from './steps/step-failures.js';
import type { StepLog } from './step-log.js';
import { JobSuspended } from '../handler/durable-context.js';

/** A handler can have read any number of failed children. */
const WRITES_AT_ONCE = 250;
const READ = pseudoCall('children', 'outcomes');

/** One pass of the handler over the outcomes of some children. */
export interface Reading {
  /** Whether an earlier delivery has moved on after seeing a child that was not done. */
  readonly isSettled: boolean;
  /** Returns the outcome that the handler gets. */
  see(outcome: ChildOutcome): ChildOutcome;
}

/**
 * Enforces W2: the past does not change. Values, signals and versions are saved before the handler sees them. Failures of steps and children
 * can still change, through a retry, so they are collected here, and `commit` makes them permanent before the next step or wait starts.
 */
export class History {
  /** The failures of steps without attempts. */
  readonly plainFailures: StepFailures;
  /** By depth. The steps inside a step report to its function, so they have an order of their own. */
  readonly #orders: OutcomeOrder[] = [];
  /** The final failures that the handler has yet to receive, and that a retry would revive. */
  readonly #undelivered = new Map<Call, SavedAttempts>();
  /** The names of the steps whose final failures the handler has received, by their errors. */
  readonly #delivered = new Map<unknown, string>();
  /** How often the handler has read the outcomes of each `ctx.children` call. */
  readonly #readings = new Map<string | null, number>();
  /** Describes the last failure that the handler has received, if it was replayed in spite of a retry. */
  #lastReplayed: string | undefined;
  readonly #uncommitted: (() => Promise<unknown>)[] = [];
  #committing: Promise<unknown> | undefined;

  constructor(
    private readonly port: ContextPort,
    private readonly job: Job,
    private readonly log: StepLog,
    private readonly scheduler: StepScheduler,
  ) {
    this.plainFailures = new StepFailures({
      write: async (name, failure) => {
        // A failure that has become final is not forgotten, because it holds its turn.
        if (!log.value<SavedAttempts>('attempts', name)?.locked) await log.save('failure', name, failure && log.stamped(failure));
      },
      warn: (message) => port.call('warn', { message }),
    });
  }

  /** The order in which concurrent outcomes reach the handler, or the function of an enclosing step. */
  orderAt(depth: number): OutcomeOrder {
    return (this.#orders[depth] ??= new OutcomeOrder());
  }

  /** Adds a write to the next commit. */
  defer(write: () => Promise<unknown>): void {
    this.#uncommitted.push(write);
  }

  /** Call this before the step or wait with this name starts, and without a name before a cursor is saved. */
  async commit(next?: string): Promise<void> {
    for (const [call, state] of this.#undelivered) {
      // The handler is reacting to another failure, perhaps in a `catch` block that also undoes this step.
      if (this.scheduler.calls.isOvertaken(call) && this.#undelivered.delete(call)) this.#lock(call, state, true);
    }
    while (this.#uncommitted.length > 0) {
      const writes = this.#uncommitted.splice(0, WRITES_AT_ONCE);
      this.#committing = Promise.resolve(this.#committing).then(() => Promise.all(writes.map((write) => write())));
    }
    if (this.#committing) await this.#committing;
    if (next !== undefined) await this.plainFailures.saveBefore(next);
  }

  /** Throws a step's final failure, once no step next to it can still succeed. */
  async deliverFailure(call: Call, state: SavedAttempts): Promise<never> {
    if (!state.locked) this.#undelivered.set(call, state);
    await this.scheduler.pause({ call, rank: 'failure', ask: () => Promise.resolve(call) });
    this.#undelivered.delete(call);
    if (!isPermanent(state)) this.#lock(call, state);
    this.scheduler.calls.noteFailure();
    return this.throwFailure(call, state);
  }

  /** Throws a step's final failure at once. */
  throwFailure(call: Call, state: SavedAttempts): never {
    this.#lastReplayed = this.#replayedStep(call.name);
    const error = withResponseOf(savedError(state.error), state.text);
    this.#delivered.set(error, call.name);
    throw error;
  }

  /** Returns the name of the step whose final failure is this error or has caused it. */
  failedStep(thrown: unknown): string | undefined {
    return causesOf(thrown).flatMap((cause) => this.#delivered.get(cause) ?? [])[0];
  }

  /** Returns a note for the error of a retried job that has received an old failure again. The handler's own error may be unrelated to it. */
  replayNote(thrown: unknown): string | undefined {
    const step = this.failedStep(thrown);
    const replayed = step === undefined ? this.#lastReplayed : this.#replayedStep(step);
    return replayed && replayedMessage(replayed);
  }

  #replayedStep(name: string): string | undefined {
    const state = this.log.value<SavedAttempts>('attempts', name);
    const isReplayed = state?.locked && wasRetriedSince(state, this.job, this.log.reserved.get(RESERVED.retried));
    return isReplayed ? `failure of step '${name}'` : undefined;
  }

  /**
   * Whether an operator's retry gives a step that has failed for good new attempts (W4). An overtaken step may have been undone, unless its
   * error leaves the handler, which proves that no `catch` block has dealt with it.
   */
  isRevived(state: SavedAttempts, hasLeftHandler: boolean): boolean {
    if (isPermanent(state) || !wasRetriedSince(state, this.job, this.log.reserved.get(RESERVED.retried))) return false;
    // Version 0.5.0 saved neither an epoch nor `overtaken`, so any permanent failure may have overtaken the step.
    const mayBeOvertaken = state.overtaken ?? (state.epoch === undefined && this.log.all<SavedAttempts>('attempts').some(isPermanent));
    return hasLeftHandler || !mayBeOvertaken;
  }

  /**
   * Without the option `steps`, and inside a step, a reading gets the current outcomes. It still records that the parent has acted on them.
   *
   * @param name the name of a `ctx.children` call, or null for the children that the job was enqueued with
   */
  async startReading(name: string | null): Promise<Reading> {
    const { port, log } = this;
    const step = runningStep();
    const isReplayed = port.workflow.steps !== undefined && !step;
    if (isReplayed) this.#readings.set(name, (this.#readings.get(name) ?? 0) + 1);
    const prefix = seenChild.prefix(name, this.#readings.get(name) ?? 0, log.inCleanUp);
    if (isReplayed) await this.read(() => log.load());
    let hasFailed = false;
    const see = (current: ChildOutcome): ChildOutcome => {
      const { id } = current;
      const saved = isReplayed ? log.reserved.get(prefix + id) : undefined;
      if (saved === undefined && current.state === 'done') return current;
      if (!hasFailed) (step?.beforeSave ?? this.#uncommitted).push(() => this.#actedOn(name));
      hasFailed = true;
      if (!step) this.scheduler.calls.received.setbacks++;
      if (!isReplayed) return current;
      this.scheduler.calls.noteFailure();
      const wasRetried = log.reserved.has(RESERVED.retried) || current.state === 'done';
      this.#lastReplayed = saved !== undefined && wasRetried ? `earlier outcome of child ${id} (now ${current.state})` : undefined;
      if (saved !== undefined) {
        const seen = seenChild.read(saved);
        // The result of a clean-up is stored separately, and does not change.
        return { ...(seen.state === current.state && current), id, result: null, ...seen };
      }
      const text = seenChild.text(current);
      this.#uncommitted.push(() => log.saveReserved(prefix + id, text));
      return current;
    };
    return { isSettled: isReplayed && [...log.reserved.keys()].some((key) => key.startsWith(prefix)), see };
  }

  /** Reads from the storage for the handler. All other outcomes wait for the answer, so its latency cannot decide a race. */
  read<T>(request: () => Promise<T>): Promise<T> {
    const step = runningStep();
    if (step) return request().catch((error: unknown) => failIfSuspended(step, error));
    const answer = this.scheduler.track(() => {
      const turn = this.orderAt(0).reserve(0);
      return request().finally(() => this.orderAt(0).wait(turn));
    });
    return answer.catch((error: unknown) => this.scheduler.withhold(READ, error));
  }

  /** @param called the names that the handler had called when it asked */
  async version(version: number, called: ReadonlySet<string>): Promise<number> {
    const { log } = this;
    await log.load();
    const saved = log.value<number>('version', String(version));
    if (saved !== undefined) return saved;
    const isOld = version > log.version && log.hasBeyond(called);
    if (!isOld) await log.raiseVersion(version);
    return Number(await log.save('version', String(version), isOld ? version - 1 : version));
  }

  #actedOn(name: string | null): Promise<void> {
    return this.port.call('actedOnChildren', { name });
  }

  #lock({ kind, name }: Call, state: SavedAttempts, overtaken?: true): void {
    this.#uncommitted.push(async () => {
      if (kind === 'children') {
        // The batches before the failure stay enqueued, and the handler may be about to undo their work.
        await this.#actedOn(name);
        await this.port.call('saveStep', failedChildrenValue(name, this.log.get(kind, name)));
      }
      await this.log.save('attempts', name, { ...state, locked: true, overtaken });
    });
  }
}

function isPermanent({ locked, overtaken }: SavedAttempts): boolean {
  return locked === true && !overtaken;
}

/** A step that catches the suspension has not seen all of its input, so it must not save a value. */
function failIfSuspended(reader: StepFrame, error: unknown): never {
  if (!(error instanceof JobSuspended)) throw error;
  for (let step: StepFrame | undefined = reader; step; step = step.outer) step.beforeSave.push(() => Promise.reject(error));
  throw error;
}

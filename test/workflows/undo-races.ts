// Generated joins in which one branch fails and a catch block undoes the work. A ledger checks that nothing ships during or after the undo.
import type { StorageAdapter } from 'orchd/storage';
import type { SeededRandom } from '../harness/seeded-random.js';
import { MINUTE } from './race-program.js';
import { RandomEvents } from './random-events.js';
import { playAll, Stage, type Play, type StageCalls } from './stage.js';

const FAILING = 'failing';
/** Each letter is a call of a branch: a step, a wait, or an optional step, which fails and is caught. */
const SHAPES = ['s', 'ws', 'ws', 'wws', 'sws', 'ssws', 'wsws', 'o', 'ows'];

interface Call {
  readonly kind: 'step' | 'optional' | 'signal' | 'sleep' | 'children';
  readonly id: string;
  /** The duration of a sleep, in backoffs. */
  readonly length: number;
}

interface Program {
  readonly hasAttempts: boolean;
  readonly failure: 'step' | 'child' | 'timeout';
  /** The position of the failing branch among the others. */
  readonly position: number;
  readonly branches: readonly (readonly Call[])[];
  readonly undoSteps: number;
  readonly rethrows: boolean;
}

/** Resolves with the entries of the ledgers that break a promise of the manual. */
export function exploreUndo(programs: number, server?: StorageAdapter): Promise<string[]> {
  return playAll(programs, (random) => new UndoRace(random, server));
}

function generate(random: SeededRandom): Program {
  let count = 0;
  const call = (shape: string): Call => {
    const kind = shape === 's' ? 'step' : shape === 'o' ? 'optional' : random.pick(['signal', 'signal', 'sleep', 'children'] as const);
    return { kind, id: `${kind}${++count}`, length: random.between(1, 4) };
  };
  const branches = Array.from({ length: random.between(1, 4) }, () => [...random.pick(SHAPES)].map(call));
  return {
    hasAttempts: random.next() < 0.6,
    failure: random.pick(['step', 'step', 'child', 'timeout'] as const),
    position: random.between(0, branches.length),
    branches,
    undoSteps: random.between(1, 3),
    rethrows: random.next() < 0.7,
  };
}

function isWait(call: Call | undefined): boolean {
  return call !== undefined && call.kind !== 'step' && call.kind !== 'optional';
}

class UndoRace implements Play {
  readonly stage: Stage;
  readonly program: string;
  readonly #program: Program;
  readonly #problems: string[] = [];
  readonly #started = new Set<string>();
  /** The steps that have started and have not been finished. With attempts, that includes those in their backoff. */
  readonly #unfinished = new Set<string>();
  #failure: { at: number; nextToIt: string[] } | undefined;
  #isUndoing = false;

  constructor(
    private readonly random: SeededRandom,
    server: StorageAdapter | undefined,
  ) {
    const { branches, ...rest } = (this.#program = generate(random));
    this.program = `${branches.map((calls) => calls.map(({ id }) => id).join(' > ')).join(' | ')} ${JSON.stringify(rest)}`;
    const handle = (calls: StageCalls): Promise<unknown> => this.#handle(calls);
    const script = { hasAttempts: rest.hasAttempts, handle, onStepStart: (name: string) => this.#book(name) };
    this.stage = new Stage(`undo-${random.seed}`, script, random, server);
  }

  async run(): Promise<void> {
    const { id, queue } = this.stage.worker;
    const events = new RandomEvents(this.stage, this.random, {
      calls: [...this.#program.branches.flat(), { kind: 'children', id: FAILING }],
      problems: this.#problems,
      endAttempt: (name) => this.#endAttempt(name),
      endChild: (name) => this.#endChild(name),
    });
    await events.playToTheEnd();
    if (!this.#isUndoing) throw new Error(`the job has finished without the undo: ${(await this.stage.job()).error?.message}`);
    if ((await this.stage.job()).state !== 'dead') return;
    this.stage.history.push('RETRY');
    // The filter `parent` insists on repeating work that was undone. Only the option `steps` then keeps the past as it was.
    await queue.bulk('retry', this.#program.hasAttempts ? { parent: id } : { queue: `${id}-${FAILING}` });
    if (this.random.next() < 0.5) await events.endChild(FAILING);
    await queue.retry(id);
    await events.playToTheEnd();
    if ((await this.stage.job()).state !== 'dead') throw new Error('the retry has completed a job that was undone');
  }

  #endAttempt(name: string): void {
    if (name === FAILING) this.#noteFailure();
    if (name.startsWith('optional')) this.#unfinished.delete(name);
    if (name === FAILING || name.startsWith('optional') || (this.#program.hasAttempts && this.random.next() < 0.2))
      return this.stage.fail(name);
    this.#unfinished.delete(name);
    this.stage.finish(name);
  }

  #endChild(name: string): 'done' | 'dead' {
    if (name !== FAILING || this.#failure) return 'done';
    this.#noteFailure();
    return 'dead';
  }

  #noteFailure(): void {
    this.#failure ??= { at: this.stage.now(), nextToIt: [...this.#unfinished].filter((name) => name !== FAILING) };
  }

  #book(name: string): void {
    const isFirstStart = !this.#started.has(name);
    if (isFirstStart) this.#unfinished.add(name);
    this.#started.add(name);
    // A step that follows another step continues during the undo, as in plain JavaScript.
    const isBehindWait = this.#program.branches.some((calls) => calls.some(({ id }, i) => id === name && isWait(calls[i - 1])));
    // A timeout does not wait for the running steps, so a kill or a backoff can repeat one of them later.
    if (this.#isUndoing && isBehindWait && (isFirstStart || this.#program.failure !== 'timeout'))
      this.#problems.push(`${name} has started after the undo`);
    if (!name.startsWith('undo') || this.#isUndoing) return;
    this.#isUndoing = true;
    if (!this.#failure) return;
    const isPlain = this.#program.failure === 'step' && !this.#program.hasAttempts;
    if (isPlain && this.stage.now() - this.#failure.at >= MINUTE) return;
    const unfinished = this.#failure.nextToIt.filter((each) => this.#unfinished.has(each));
    if (unfinished.length > 0) this.#problems.push(`the undo has started before ${unfinished.join()} finished`);
  }

  async #handle({ ctx, step, child }: StageCalls): Promise<unknown> {
    const { failure, hasAttempts, position, branches, undoSteps, rethrows } = this.#program;
    const { backoffMs } = this.stage;
    const failing = async (): Promise<unknown> => {
      if (failure === 'step') return step(FAILING, undefined, hasAttempts ? { maxAttempts: 1 } : undefined);
      if (failure === 'child') return child(FAILING).results();
      await ctx.waitForSignal(FAILING, { timeoutMs: 1.5 * backoffMs });
      throw new Error('nobody has approved');
    };
    const branch = (calls: readonly Call[]) => async (): Promise<void> => {
      for (const { kind, id, length } of calls) {
        if (kind === 'step') await step(id);
        else if (kind === 'optional') await step(id, undefined, hasAttempts ? { maxAttempts: 1 } : undefined).catch(() => undefined);
        else if (kind === 'signal') await ctx.waitForSignal(id);
        else if (kind === 'sleep') await ctx.sleep(id, length * backoffMs);
        else await child(id).results();
      }
    };
    try {
      const starts: (() => Promise<unknown>)[] = branches.map(branch);
      return await Promise.all(starts.toSpliced(position, 0, failing).map((start) => start()));
    } catch (error) {
      for (let i = 1; i <= undoSteps; i++) await step(`undo${i}`);
      if (rethrows) throw error;
      return 'undone';
    }
  }
}

// Generated races and joins whose steps fail, whose children die and whose waits time out. These outcomes wait for the running steps, so plain
// JavaScript is no model for them. Every delivery must still see the same values (W2), and the job must finish.
import type { StorageAdapter } from 'orchd/storage';
import type { SeededRandom } from '../harness/seeded-random.js';
import { generateRaces, MINUTE, print, runNode, waitsOf, type Calls, type Node, type Wait } from './race-program.js';
import { RandomEvents } from './random-events.js';
import { playAll, Stage, type Play, type StageCalls } from './stage.js';

/** Resolves with the values that have changed in a replay. */
export function exploreSetbacks(programs: number, server?: StorageAdapter): Promise<string[]> {
  return playAll(programs, (random) => new SetbackRace(random, server));
}

class SetbackRace implements Play {
  readonly stage: Stage;
  readonly program: string;
  readonly #root: Node;
  readonly #hasAttempts: boolean;
  /** The steps and children that fail for good. */
  readonly #doomed: Set<string>;
  readonly #problems: string[] = [];
  /** The values that a later step has made permanent. */
  readonly #past = new Map<string, string>();

  constructor(
    private readonly random: SeededRandom,
    server: StorageAdapter | undefined,
  ) {
    this.#root = generateRaces(random, ['step', 'step', 'step', 'signal', 'children', 'sleep', 'timeout']);
    this.#hasAttempts = random.next() < 0.5;
    const fallible = waitsOf(this.#root).filter(({ kind }) => kind === 'step' || kind === 'children');
    this.#doomed = new Set(fallible.filter(() => random.next() < 0.3).map(({ id }) => id));
    this.program = `${print(this.#root)} ${this.#hasAttempts ? 'with' : 'without'} attempts, failing: ${[...this.#doomed].join()}`;
    const script = { hasAttempts: this.#hasAttempts, handle: (calls: StageCalls) => this.#handle(calls), onStepStart: () => undefined };
    this.stage = new Stage(`setbacks-${random.seed}`, script, random, server);
  }

  async run(): Promise<void> {
    const { stage, random } = this;
    const fails = (name: string): boolean => this.#doomed.has(name) || (this.#hasAttempts && random.next() < 0.2);
    await new RandomEvents(stage, random, {
      calls: waitsOf(this.#root),
      problems: this.#problems,
      endAttempt: (name) => (fails(name) ? stage.fail(name) : stage.finish(name)),
      endChild: (name) => (this.#doomed.has(name) ? 'dead' : 'done'),
    }).playToTheEnd();
    const { state, error } = await stage.job();
    if (state !== 'done') throw new Error(`the job is ${state}: ${error?.message}`);
  }

  async #handle({ ctx, killed, step, child }: StageCalls): Promise<void> {
    const seen = new Map<string, string>();
    const unlessFailed = (error: Error): { name: string } => {
      if (!/^w\d+ failed$|is dead: down$/.test(error.message)) throw error;
      return { name: 'failed' };
    };
    const call = ({ kind, id, ms }: Wait): Promise<unknown> => {
      const shortMs = (((ms / MINUTE) % 7) * this.stage.backoffMs) / 2;
      if (kind === 'step') return step(id, undefined, this.#hasAttempts && this.#doomed.has(id) ? { maxAttempts: 1 } : undefined);
      if (kind === 'children') return child(id);
      return kind === 'sleep' ? ctx.sleep(id, shortMs) : ctx.waitForSignal(id, kind === 'timeout' ? { timeoutMs: shortMs } : {});
    };
    const calls = {
      entrant: call,
      wait: (wait: Wait) => (wait.kind === 'children' ? child(wait.id).results() : call(wait)).catch(unlessFailed),
      race: (entrants: Promise<void>[]) => ctx.race(entrants).catch(unlessFailed),
      step: (name: string, run: () => unknown) => {
        const before = [...seen];
        return step(name, () => {
          for (const [id, value] of before) this.#past.set(id, value);
          return run();
        });
      },
    } as unknown as Calls;
    await runNode(this.#root, calls, (id, value) => {
      if (killed.aborted) return;
      const json = JSON.stringify(value);
      seen.set(id, json);
      if (json !== (this.#past.get(id) ?? json)) this.#problems.push(`${id} has changed from ${this.#past.get(id)} to ${json}`);
    });
    // This makes a later delivery replay everything.
    await ctx.sleep('replay', this.stage.backoffMs);
  }
}

// Finishes a job's steps and children, sends its signals and moves its clock in a random order, without waiting for the job to react.
import type { SeededRandom } from '../harness/seeded-random.js';
import type { Stage } from './stage.js';

const MAX_EVENTS = 3000;

export interface Cast {
  /** The calls of the kinds `signal` and `children` get an event. */
  readonly calls: readonly { readonly kind: string; readonly id: string }[];
  /** The first entry stops the play. */
  readonly problems: readonly string[];
  endAttempt(name: string): void;
  endChild(name: string): 'done' | 'dead';
}

export class RandomEvents {
  readonly #sent = new Set<string>();

  constructor(
    private readonly stage: Stage,
    private readonly random: SeededRandom,
    private readonly cast: Cast,
  ) {}

  async playToTheEnd(): Promise<void> {
    const { stage, random, cast } = this;
    for (let events = 0; (await stage.job()).finishedAt === null; events++) {
      if (events === MAX_EVENTS) throw new Error('the job does not finish');
      await random.pick(await this.#events())();
      await (random.next() < 0.6 ? stage.settle() : stage.worker.turn());
      if (cast.problems.length > 0) throw new Error(cast.problems.join());
    }
  }

  async endChild(name: string): Promise<void> {
    const child = await this.stage.claimChild(name);
    if (child) await this.stage.finishChild(name, child, this.cast.endChild(name));
  }

  async #events(): Promise<(() => unknown)[]> {
    const { stage, random, cast } = this;
    const isDelayed = (await stage.job()).state === 'delayed';
    return [
      ...stage.running().map((name) => () => cast.endAttempt(name)),
      ...cast.calls.filter(({ kind, id }) => kind === 'signal' && !this.#sent.has(id)).map((call) => () => this.#signal(call.id)),
      ...cast.calls.filter(({ kind }) => kind === 'children').map((call) => () => this.endChild(call.id)),
      () => stage.tick(isDelayed ? 3000 : 1000),
      () => random.next() < 0.1 && stage.kill(),
    ];
  }

  async #signal(name: string): Promise<void> {
    this.#sent.add(name);
    await this.stage.signal(name).catch(async (error: unknown) => {
      if ((await this.stage.job()).finishedAt === null) throw error;
    });
  }
}

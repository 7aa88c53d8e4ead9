// Runs generated races on real worker pools that are late and get killed, and compares every winner in every delivery with the model.
import type { WorkflowContext } from 'orchd/queue';
import type { StorageAdapter } from 'orchd/storage';
import { until } from '../../libs/queue/src/worker-pool/pool.fixture.js';
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { KillableWorker } from './killable-worker.js';
import { generateRaces, HOUR, MINUTE, modelOf, runNode, skipStep, waitsOf, type Node, type Wait } from './race-program.js';

/**
 * Resolves with the differences from the model. A real storage has no manual clock, so its programs wait only for signals, whose order alone
 * decides the winners.
 */
export async function exploreRaces(programs: number, storage?: StorageAdapter): Promise<string[]> {
  const count = Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? programs);
  for (let seed = commitSeed(); seed < commitSeed() + count; seed++) {
    const random = new SeededRandom(seed);
    const program = generateRaces(random, storage ? ['signal'] : ['signal', 'signal', 'timeout', 'sleep', 'children']);
    const lateHours = new Set([1, 2, 3, 4, 5].filter(() => random.next() < 0.4));
    const worksIn = (hour: number): boolean => !lateHours.has(hour);
    const expected = await modelOf(program, worksIn);
    const run = new RaceRun(`races-${seed}`, program, random, storage);
    await run.play(worksIn);
    const problems = [...run.seen].filter(([id, value]) => value !== expected.get(id));
    if (problems.length > 0 || !run.seen.some(([id]) => id === program.id)) {
      const found = problems.map(([id, value]) => `${id} was ${value} instead of ${expected.get(id)}`).join('\n') || 'it has not finished';
      return [`ORCHD_TEST_SEED=${seed}, late in the hours ${[...lateHours].join()}\n${found}\n${JSON.stringify(program)}`];
    }
  }
  return [];
}

class RaceRun {
  readonly seen: [id: string, value: string][] = [];
  readonly #worker: KillableWorker;

  constructor(
    id: string,
    private readonly program: Node,
    random: SeededRandom,
    server: StorageAdapter | undefined,
  ) {
    const options = () => ({ steps: random.next() < 0.5 ? {} : undefined });
    this.#worker = new KillableWorker(id, { handle: (ctx) => this.#handle(ctx), options }, random, server);
  }

  async play(worksIn: (hour: number) => boolean): Promise<void> {
    await this.#worker.start();
    try {
      const waits = waitsOf(this.program).sort((a, b) => (a.ms % HOUR) - (b.ms % HOUR));
      for (let hour = 0; hour < 100 && (await this.#work(hour, worksIn)); hour++) await this.#passHour(hour, waits);
      if (this.#worker.server) await until(async () => (await this.#rest()).finishedAt !== null, 'the job to finish');
    } finally {
      await this.#worker.stop();
    }
  }

  /** Lets the worker do all that it can. Resolves with false if the job needs nothing more. */
  async #work(hour: number, worksIn: (hour: number) => boolean): Promise<boolean> {
    const { id, queue, server } = this.#worker;
    if (!worksIn(hour)) return true;
    await queue.resume(id);
    const { finishedAt } = await this.#rest();
    await queue.pause(id);
    if (!server || hour < 7) return finishedAt === null;
    await queue.resume(id);
    return false;
  }

  /** Resolves with the job once it is waiting or has finished. */
  async #rest() {
    const { id, storage, server, clock } = this.#worker;
    for (;;) {
      await this.#worker.turn();
      const job = (await storage.get(id))!;
      if (job.finishedAt !== null || (job.state === 'delayed' && (server ?? job.runAt > clock.wallMs()))) return job;
    }
  }

  async #passHour(hour: number, waits: readonly Wait[]): Promise<void> {
    const { id: jobId, queue, storage, clock } = this.#worker;
    let passedMs = 0;
    for (const { kind, id, ms } of waits) {
      clock.advance((ms % HOUR) - passedMs);
      passedMs = ms % HOUR;
      if (kind === 'signal' && ms > hour * HOUR && ms < (hour + 1) * HOUR) await queue.signal(jobId, id);
      const request = { queue: `${jobId}-children`, limit: 1, owner: 'test', leaseMs: MINUTE, waitMs: 0 };
      if (kind === 'children') for (const child of await storage.claim(request)) await storage.ack(child);
    }
    clock.advance(HOUR - passedMs);
    if (hour === 5) await queue.signal(jobId, 'last');
  }

  #handle(ctx: WorkflowContext): Promise<unknown> {
    const wait = ({ kind, id, ms }: Wait): Promise<unknown> => {
      if (kind === 'sleep') return ctx.sleep(id, ms);
      if (kind === 'children') return ctx.children(id, [{ type: 'child', queue: `${this.#worker.id}-children`, delayMs: ms }]);
      return ctx.waitForSignal(id, kind === 'timeout' ? { timeoutMs: ms } : {});
    };
    const calls = { race: ctx.race, step: skipStep, wait: wait as (wait: Wait) => Promise<void> };
    return runNode(this.program, calls, (id, value) => this.seen.push([id, JSON.stringify(value)]));
  }
}

import assert from '../assert.js';
import { OrchdError, type JobRecord, type Lease } from '../../contract/index.js';
import { Model, type Answer } from '../model.js';
import type { ModelJob, ModelRequest } from '../model-job.js';
import { SeededRandom } from '../seeded-random.js';
import type { Workbench } from '../workbench.js';

const TRACE_LINES = 30;
const REMEMBERED_LEASES = 40;
const STEPS_BETWEEN_CHECKS = 100;

/** Performs one operation on both the storage and the model, and returns a one-line description of it. */
export type Step = (walk: Walk) => Promise<string>;

/**
 * A random walk performs thousands of operations on a storage and on the model, and compares every result. The seed determines all choices,
 * so a failed walk can be repeated.
 */
export class Walk {
  readonly random: SeededRandom;
  /** True if the storage has a manual clock, which is moved together with the model's. */
  readonly exact: boolean;
  /** Recent leases, including lost ones, because a worker can be late. */
  readonly leases: Lease[] = [];
  /** The requests of deleted jobs, whose ids and keys are free again. */
  readonly deleted: ModelRequest[] = [];
  /** The timestamps at which jobs of a composed walk have been made due. */
  readonly dueTimes = new Set<number>();
  model!: Model;

  /**
   * The earlier states to which a crash can return the storage. There is one for each step since the last durable step. A crash can undo any
   * number of these steps from the end, but never one from the middle.
   */
  #survivors: Model[] = [];
  readonly #epochs = new Map<string, number>();
  readonly #trace: string[] = [];
  readonly #seed: number;
  #number = 0;

  /**
   * @param composed True if the walk uses groups, unique keys, children and steps.
   * @param removes True if some jobs are removed when they finish.
   * @param holds True if the walk uses rates, holds and signals.
   */
  constructor(
    readonly bench: Workbench,
    seed: number,
    readonly composed = false,
    readonly removes = false,
    readonly holds = false,
  ) {
    this.#seed = seed;
    this.random = new SeededRandom(seed);
    this.exact = !bench.capabilities.shared;
  }

  async run<K extends string>(count: number, steps: Readonly<Record<K, Step>>, weights: Readonly<Record<K, number>>): Promise<void> {
    this.model = new Model(await this.#readWallClock(), this.exact, this.bench.capabilities.ranks === true);
    for (let step = 1; step <= count; step++) {
      const kind = this.random.weighted(weights);
      try {
        this.#note(`${step} ${kind}: ${await steps[kind](this)}`);
        if (step % STEPS_BETWEEN_CHECKS === 0 || step === count) await this.checkAll();
      } catch (error) {
        throw this.#diverged(step, kind, error);
      }
    }
  }

  /** Returns 1, 2, 3 and so on, for use in names. */
  nextNumber(): number {
    return ++this.#number;
  }

  async advance(ms: number): Promise<void> {
    await this.bench.advance(ms);
    this.model.advance(ms);
  }

  // Comparing -----------------------------------------------------------------------------------------------------------------------

  /** Asserts that the call has the result that the model expects. */
  async same<T>(call: Promise<T>, expected: Answer<unknown>): Promise<void> {
    const actual: Answer<T> = await call.then(
      (value) => ({ value }),
      (error: unknown) => {
        if (error instanceof OrchdError) return { rejected: error.code };
        throw error;
      },
    );
    assert.deepEqual(actual, expected, 'the storage returns the same result as the model');
  }

  /** Reads a job and compares it with the model. A crash cannot undo what has been read (R14). */
  async see(id: string): Promise<void> {
    const record = await this.bench.adapter.get(id);
    const job = this.model.find(id);
    if (record === null || job === undefined)
      assert.equal(record === null, job === undefined, `${id} exists in both the storage and the model, or in neither`);
    else this.observe(record);
    this.#survivors = this.#survivors.filter((model) => summary(model.find(id)) === summary(this.model.find(id)));
  }

  observe(record: JobRecord): void {
    this.model.observe(record);
    this.#epochs.set(record.id, Math.max(record.epoch, this.#epochs.get(record.id) ?? 0));
  }

  async checkAll(): Promise<JobRecord[]> {
    const records = await this.bench.all({ limit: this.random.between(3, 60) });
    this.model.observeAll(records);
    assert.deepEqual(await this.bench.adapter.counts(), this.model.counts(), 'counts()');
    assert.deepEqual(await this.bench.adapter.queues(), this.model.queues(), 'queues()');
    assert.deepEqual(
      readyJobs(await this.bench.adapter.backlog()),
      readyJobs(records.filter(({ state }) => state === 'ready')),
      'backlog()',
    );
    this.markDurable();
    return records;
  }

  // Leases --------------------------------------------------------------------------------------------------------------------------

  /** Records a new lease. Its epoch must not have been used before, even by a delivery that a crash has undone (R3). */
  leased(record: JobRecord): void {
    const highest = this.#epochs.get(record.id) ?? -1;
    assert.ok(record.epoch > highest, `the lease of ${record.id} has an epoch above ${highest}; it has ${record.epoch}`);
    this.#epochs.set(record.id, record.epoch);
    this.leases.push({ id: record.id, epoch: record.epoch });
    if (this.leases.length > REMEMBERED_LEASES) this.leases.shift();
  }

  /** Usually returns a lease that is still held, and sometimes a lost one. */
  anyLease(): Lease | undefined {
    const held = this.leases.filter((lease) => this.model.extend(lease) !== 'lost');
    if (held.length > 0 && this.random.chance(0.7)) return this.random.pick(held);
    return this.leases.length === 0 ? undefined : this.random.pick(this.leases);
  }

  // Crashes -------------------------------------------------------------------------------------------------------------------------

  /** Call this before a step that can change the storage without waiting for the change to be durable. */
  markVolatile(): void {
    if (this.bench.capabilities.persistent) this.#survivors.push(this.model.fork());
  }

  /** Call this after a step that waited for durability, which makes all earlier steps durable too. */
  markDurable(): void {
    this.#survivors = [];
  }

  /** Asserts that a clean close lost nothing. */
  async checkAfterReopen(): Promise<void> {
    this.model.reopen();
    await this.checkAll();
  }

  /** Asserts that the storage is in one of the states that a crash can leave, and continues from that state. */
  async checkAfterCrash(): Promise<string> {
    const records = await this.bench.all();
    const candidates = [...this.#survivors, this.model].reverse();
    let closest: unknown;
    for (const [undone, candidate] of candidates.entries()) {
      const survivor = candidate.fork(this.model);
      survivor.reopen();
      try {
        survivor.observeAll(records);
      } catch (error) {
        closest ??= error;
        continue;
      }
      this.model = survivor;
      await this.checkAll();
      return `${undone} steps undone`;
    }
    throw closest;
  }

  // -----------------------------------------------------------------------------------------------------------------------------------

  /** Reads the storage's wall clock from a temporary job. */
  async #readWallClock(): Promise<number> {
    const { id, createdAt } = await this.bench.get(await this.bench.add({ queue: 'probe' }));
    await this.bench.adapter.cancel(id);
    await this.bench.adapter.forget(id);
    return createdAt;
  }

  #note(line: string): void {
    this.#trace.push(line);
    if (this.#trace.length > TRACE_LINES) this.#trace.shift();
  }

  #diverged(step: number, kind: string, cause: unknown): Error {
    const what = cause instanceof Error ? cause.message : String(cause);
    const message = [
      `The storage and the model diverge at step ${step} (${kind}). Repeat the walk with ORCHD_KIT_SEED=${this.#seed}.`,
      what,
      'The preceding steps:',
      ...this.#trace,
    ].join('\n');
    return new Error(message, { cause });
  }
}

/** Returns the fields by which a reader can distinguish two states of a job. */
function summary(job: Readonly<ModelJob> | undefined): string {
  if (job === undefined) return 'nothing';
  return [
    job.state,
    job.waitsFor,
    job.epoch,
    job.starts,
    job.attempts,
    job.requeues,
    job.releases,
    job.cancelRequested,
    job.cleanUp,
  ].join();
}

/** Counts jobs by queue and type. */
function readyJobs(parts: readonly (Pick<JobRecord, 'queue' | 'type'> & { ready?: number })[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { queue, type, ready = 1 } of parts) counts[`${queue} ${type}`] = (counts[`${queue} ${type}`] ?? 0) + ready;
  return counts;
}

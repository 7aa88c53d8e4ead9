import { setImmediate } from 'node:timers/promises';
import { InvalidArgumentError, LIMITS, newJobId } from '@orchd/storage';
import type { EnqueueOptions, EnqueueOutcome, NewJob, StorageAdapter } from '@orchd/storage';
import type { JobFactory } from './job-factory.js';
import { requestFingerprint, type BatchEntry } from './job/job-request.js';

/** How many jobs of a batch are validated before yielding to the event loop. 10,000 large jobs with keys take more than a second. */
const JOBS_PER_TURN = 100;
const MAX_DEPTH = 100;

/** Flattens requests and their nested children into one `enqueue` call, and reports errors by the path that the user wrote. */
export class JobBatch {
  readonly jobs: NewJob[] = [];
  readonly #paths: string[] = [];
  /** The positions of the top-level requests in `jobs`. */
  readonly #roots: number[] = [];

  constructor(private readonly factory: JobFactory) {}

  /** Adds the requests in order, each followed by its descendants. */
  async add(entries: Iterable<BatchEntry>, depth = 0): Promise<void> {
    for (const entry of entries) {
      if (this.jobs.length % JOBS_PER_TURN === JOBS_PER_TURN - 1) await setImmediate();
      if (depth === 0) this.#roots.push(this.jobs.length);
      const job = this.#create(entry);
      this.#paths.push(entry.path);
      if (job.forChildren) await this.#addParent(job, entry, depth);
      else this.jobs.push(job);
    }
  }

  /** Enqueues all jobs or none, and resolves with the outcome of each job. */
  async store(storage: StorageAdapter, options: EnqueueOptions): Promise<EnqueueOutcome[]> {
    try {
      return await storage.enqueue(this.jobs, options);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      // The storage omits the index if the batch has only one job.
      const [prefix = '', index = this.jobs.length === 1 ? 0 : null] = /^jobs\[(\d+)\]\./.exec(error.field) ?? [];
      throw index === null ? error : withField(error, `${this.#paths[Number(index)]}${error.field.slice(prefix.length)}`);
    }
  }

  /** Selects the outcomes of the top-level requests. */
  topLevel(outcomes: EnqueueOutcome[]): EnqueueOutcome[] {
    return this.#roots.length === outcomes.length ? outcomes : this.#roots.map((position) => outcomes[position]!);
  }

  #create({ request, sentAs, path, parent }: BatchEntry): NewJob {
    if (typeof request !== 'object' || request === null) throw new InvalidArgumentError(path.slice(0, -1), 'must be a job request');
    try {
      const job = this.factory.create(request, sentAs);
      if (parent === undefined) return job;
      if (job.unique) throw new InvalidArgumentError(request.debounce ? 'debounce' : 'unique', 'cannot be used on a child');
      return { ...job, parent };
    } catch (error) {
      throw error instanceof InvalidArgumentError ? withField(error, `${path}${error.field}`) : error;
    }
  }

  async #addParent(job: NewJob, { request, sentAs, path }: BatchEntry, depth: number): Promise<void> {
    const children = request.children!;
    if (depth === MAX_DEPTH) throw new InvalidArgumentError(`${path}children`, `must not be nested more than ${MAX_DEPTH} deep`);
    const { id = newJobId() } = job;
    const parent = { ...job, id };
    this.jobs.push(parent);
    const checkSize = (jobs: number): void => {
      if (jobs <= LIMITS.batch) return;
      const problem = `must not make a batch larger than ${LIMITS.batch} jobs. A handler can add any number with ctx.children`;
      throw new InvalidArgumentError(`${path}children`, problem);
    };
    checkSize(this.jobs.length + children.length);
    const sentChildren = (sentAs as { children?: readonly unknown[] } | null)?.children;
    const entries = Array.from(children, (child, i) => {
      return { request: child, sentAs: sentChildren?.[i] ?? child, path: `${path}children[${i}].`, parent: id };
    });
    await this.add(entries, depth + 1);
    checkSize(this.jobs.length);
    // The fingerprint covers the children, so it can be computed only after they have been validated.
    parent.fingerprint = requestFingerprint(request, sentAs);
  }
}

function withField(error: InvalidArgumentError, field: string): InvalidArgumentError {
  return new InvalidArgumentError(field, error.message.slice(error.field.length + 2));
}

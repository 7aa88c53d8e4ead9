import { InvalidArgumentError, LIMITS } from '@orchd/storage/core';
import type { EnqueueOptions, EnqueueOutcome, NewJob, StorageAdapter } from '@orchd/storage/core';
import { newJobId, problemOf, rephrased } from '@orchd/storage/internal';
import { nextTurn } from '../real-timers.js';
import type { JobFactory } from './job-factory.js';
import { whenReady } from '../job/schema.js';
import { requestFingerprint, type BatchEntry, type JobRequest } from '../job/job-request.js';

/** How many jobs of a batch are validated before yielding to the event loop. 10,000 large jobs with keys take more than a second. */
const JOBS_PER_TURN = 100;
const MAX_DEPTH = 100;

interface FlatEntry extends BatchEntry {
  /** The position of the entry that lists this one among its `children`. */
  readonly nestedIn?: number;
}

/** Flattens requests and their nested children into one `enqueue` call, and reports errors by the path that the user wrote. */
export class JobBatch {
  readonly #entries: FlatEntry[] = [];

  /** Throws `invalid_argument` if an entry is not an object, or if there are too many children. */
  constructor(
    private readonly factory: JobFactory,
    entries: readonly BatchEntry[],
  ) {
    for (const entry of entries) this.#add(entry, 0);
  }

  /** The requests in order, each followed by its descendants. */
  get requests(): JobRequest[] {
    return this.#entries.map(({ request }) => request);
  }

  /** Applies the schemas and group functions, and yields what the caller must await. A batch that needs no wait keeps its place in line. */
  *prepare(validates: boolean): Generator<Promise<unknown>> {
    let validated = 0;
    for (const [position, entry] of this.#entries.entries()) {
      const checked = this.factory.prepare(entry.request, entry.path, validates);
      if (checked === undefined) continue;
      const replaced = whenReady(checked, ({ value: request }) => (this.#entries[position] = { ...entry, request }));
      if ('then' in replaced) yield replaced;
      if (++validated % JOBS_PER_TURN === 0) yield nextTurn();
    }
  }

  /**
   * Enqueues all jobs or none, and resolves with the outcome of each job.
   *
   * @param requests the batch's own requests, or the middleware's versions of them. Repeats are always compared as they were sent.
   */
  async store(requests: readonly JobRequest[], storage: StorageAdapter, options: EnqueueOptions): Promise<EnqueueOutcome[]> {
    const jobs = await this.#createAll(requests);
    try {
      return await storage.enqueue(jobs, options);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      // The storage omits the index if the batch has only one job.
      const [prefix = '', index = jobs.length === 1 ? 0 : null] = /^jobs\[(\d+)\]\./.exec(error.field) ?? [];
      if (index === null) throw error;
      throw new InvalidArgumentError(`${this.#entries[Number(index)]!.path}${error.field.slice(prefix.length)}`, problemOf(error));
    }
  }

  /** Selects the outcomes of the top-level requests. */
  topLevel(outcomes: readonly EnqueueOutcome[]): EnqueueOutcome[] {
    return outcomes.filter((_, position) => this.#entries[position]!.nestedIn === undefined);
  }

  #add(entry: FlatEntry, depth: number): void {
    const { request, sentAs, path } = entry;
    if (typeof request !== 'object' || request === null) throw new InvalidArgumentError(path.slice(0, -1), 'must be a job request');
    const position = this.#entries.push(entry) - 1;
    if (!hasChildren(request)) return;
    const children = request.children!;
    if (depth === MAX_DEPTH) throw new InvalidArgumentError(`${path}children`, `must not be nested more than ${MAX_DEPTH} deep`);
    const checkSize = (jobs: number): void => {
      if (jobs <= LIMITS.batch) return;
      const problem = `must not make a batch larger than ${LIMITS.batch} jobs. A handler can add any number with ctx.children`;
      throw new InvalidArgumentError(`${path}children`, problem);
    };
    checkSize(this.#entries.length + children.length);
    const sentChildren = (sentAs as { children?: readonly unknown[] } | null)?.children;
    for (const [i, child] of children.entries()) {
      this.#add({ request: child, sentAs: sentChildren?.[i] ?? child, path: `${path}children[${i}].`, nestedIn: position }, depth + 1);
    }
    checkSize(this.#entries.length);
  }

  async #createAll(requests: readonly JobRequest[]): Promise<NewJob[]> {
    const jobs: NewJob[] = [];
    const parents: [position: number, request: JobRequest][] = [];
    for (const [position, entry] of this.#entries.entries()) {
      if (position % JOBS_PER_TURN === JOBS_PER_TURN - 1) await nextTurn();
      const { children } = entry.request;
      const request = requests[position]!.children === children ? requests[position]! : { ...requests[position]!, children };
      const job = this.#create(request, entry, entry.nestedIn === undefined ? entry.parent : jobs[entry.nestedIn]!.id);
      jobs.push(job.forChildren && job.id === undefined ? { ...job, id: newJobId() } : job);
      if (job.forChildren) parents.push([position, request]);
    }
    // A parent's fingerprint covers its children, so it can be computed only after they have been validated.
    for (const [position, request] of parents) {
      jobs[position] = { ...jobs[position]!, fingerprint: requestFingerprint(request, this.#entries[position]!.sentAs) };
    }
    return jobs;
  }

  #create(request: JobRequest, { sentAs, path }: BatchEntry, parent: string | undefined): NewJob {
    const create = (): NewJob => {
      const job = this.factory.create(request, sentAs);
      if (parent === undefined) return job;
      if (job.unique) throw new InvalidArgumentError(request.debounce ? 'debounce' : 'unique', 'cannot be used on a child');
      return { ...job, parent };
    };
    return rephrased(create, (field, problem) => new InvalidArgumentError(`${path}${field}`, problem));
  }
}

function hasChildren({ children }: JobRequest): boolean {
  return Array.isArray(children) && children.length > 0;
}

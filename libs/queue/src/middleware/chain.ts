import { InvalidArgumentError, OrchdError, type EnqueueOutcome, type JobRecord, type StorageAdapter } from '@orchd/storage/core';
import { lastValue } from '../handler/observable.js';
import { resultOf } from '../handler/returned-value.js';
import type { JobRequest } from '../job/job-request.js';
import { ownMeta } from '../job/job.js';
import type { EnqueueContext, EnqueueRequest } from './middleware.js';
import { withStringKeys } from '../job/request-keys.js';

/** The common shape of handler and enqueue middleware. `S` is what the middleware may replace: a job, or a list of requests. */
export type Layer<S, C, R> = (subject: S, ctx: C, next: (subject?: S) => Promise<R>) => unknown;

const ignore = (): void => undefined;

export function isMiddlewareClass(entry: unknown): entry is new (...args: never[]) => object {
  return typeof entry === 'function' && Object.getOwnPropertyDescriptor(entry, 'prototype')?.writable === false;
}

/** Turns the entries of a middleware option into functions. Throws `invalid_argument` for an entry that is not middleware. */
export function layersOf<L>(field: string, entries: readonly unknown[] = []): L[] {
  if (!Array.isArray(entries)) throw new InvalidArgumentError(field, 'must be an array');
  return Array.from(entries, (entry: unknown, i) => {
    if (isMiddlewareClass(entry)) {
      throw new InvalidArgumentError(`${field}[${i}]`, `is the class ${entry.name}, which only a Nest module can inject. Pass an instance`);
    }
    if (typeof entry === 'function') return entry as L;
    const { use } = (entry ?? {}) as { use?: unknown };
    if (typeof use !== 'function') throw new InvalidArgumentError(`${field}[${i}]`, 'must be a function or an object with a method `use`');
    return use.bind(entry) as L;
  });
}

/**
 * Calls the layers from the outside in, and then `core`. A layer that returns undefined passes on the outcome of its `next`, so a missing
 * `await` or `return` cannot hide a failure.
 *
 * The chain never settles while `core` is running, because the caller would reuse a worker or a transaction that is still busy.
 */
export function runChain<S, C extends object, R>(
  layers: readonly Layer<S, C, R>[],
  subject: S,
  ctx: C,
  core: (subject: S) => R | Promise<R>,
): Promise<R> {
  async function call(position: number, current: S): Promise<R> {
    const layer = layers[position];
    if (layer === undefined) return core(current);
    let inner: Promise<R> | undefined;
    let hasReturned = false;
    const next = (changed: S = current): Promise<R> => {
      const isAllowed = inner === undefined && !hasReturned;
      const outcome = isAllowed ? call(position + 1, changed) : Promise.reject(misuse(layer, position));
      inner ??= outcome;
      // Without a listener, a rejection that the middleware does not await would terminate the process.
      outcome.catch(ignore);
      return outcome;
    };
    try {
      const value = await resultOf(layer(current, ctx, next), ctx);
      hasReturned = true;
      return (value === undefined ? await inner : value) as R;
    } finally {
      hasReturned = true;
      await inner?.catch(ignore);
    }
  }
  return call(0, subject);
}

function misuse({ name }: { readonly name: string }, position: number): Error {
  return new Error(`middleware ${position}${name && ` (${name})`} called next() more than once, or after it had returned`);
}

type Requests = readonly JobRequest[];
type EnqueueLayer = Layer<Requests, EnqueueContext, EnqueueOutcome[]>;

/** Runs a queue's enqueue middleware. Unlike a handler's result, the outcomes always come from the storage, so no job is dropped silently. */
export class EnqueueChain {
  readonly #layers: EnqueueLayer[];

  /** @param queueOf returns the queue that a request's job will be in */
  constructor(
    entries: readonly unknown[] | undefined,
    private readonly queueOf: (request: JobRequest) => string,
  ) {
    this.#layers = layersOf<EnqueueLayer>('enqueueMiddleware', entries).map((layer, i) => this.#checked(layer, `enqueueMiddleware[${i}]`));
  }

  get isEmpty(): boolean {
    return this.#layers.length === 0;
  }

  run(requests: Requests, ctx: EnqueueContext, store: (requests: Requests) => Promise<EnqueueOutcome[]>): Promise<EnqueueOutcome[]> {
    return runChain(this.#layers, requests, ctx, store);
  }

  /** Passes a job's new payload through the middleware, and resolves with what `write` returns for the middleware's version of it. */
  async update(storage: StorageAdapter, id: string, payload: unknown, write: (payload: unknown) => Promise<JobRecord>): Promise<JobRecord> {
    if (this.isEmpty) return write(payload);
    let job = await storage.get(id);
    if (job === null) throw new OrchdError('not_found', `there is no job ${id}`);
    const { type, queue, priority } = job;
    const meta = ownMeta(job);
    const ctx = { transaction: undefined, parent: undefined, update: id, capabilities: storage.capabilities };
    await this.run([{ type, queue, priority, payload, meta: meta && { ...meta } }], ctx, async ([request]) => {
      job = await write(request!.payload);
      return [{ id, type, queue, state: job.state, created: false }];
    });
    return job;
  }

  #checked(layer: EnqueueLayer, field: string): EnqueueLayer {
    return async (requests, ctx, next) => {
      // These are copies, so that middleware which assigns to a request does not change the caller's object.
      const copies = requests.map((request) => ({ ...withStringKeys(request), queue: this.queueOf(request) }) as EnqueueRequest);
      let problem: string | null = 'must call next(), or throw to reject the jobs';
      const returned = layer(copies, ctx, (changed = copies) => {
        if (!isSameShape(changed, requests)) {
          problem = `must pass next() an array with one request for each of the ${requests.length} that it received`;
          throw new InvalidArgumentError(field, problem);
        }
        problem = null;
        return next(changed.map((request, i) => withMarksOf(requests[i]!, request)));
      });
      await lastValue(returned);
      if (problem !== null) throw new InvalidArgumentError(field, problem);
    };
  }
}

/** orchd marks some requests with symbols, such as the run of a schedule. Middleware that clones or rebuilds a request drops them. */
function withMarksOf(original: JobRequest, changed: JobRequest): JobRequest {
  const lost = Object.getOwnPropertySymbols(original).filter((key) => !(key in changed));
  if (lost.length === 0) return changed;
  return { ...changed, ...Object.fromEntries(lost.map((key) => [key, Reflect.get(original, key) as unknown])) };
}

function isSameShape(changed: unknown, requests: Requests): boolean {
  return (
    Array.isArray(changed) &&
    changed.length === requests.length &&
    Array.from(changed).every((request) => typeof request === 'object' && request !== null)
  );
}

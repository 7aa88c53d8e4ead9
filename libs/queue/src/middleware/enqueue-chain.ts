import { InvalidArgumentError, OrchdError, type EnqueueOutcome, type JobRecord, type StorageAdapter } from '@orchd/storage';
import type { JobRequest } from '../job/job-request.js';
import { layersOf, runChain, type Layer } from './chain.js';
import type { EnqueueContext } from './middleware.js';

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
    const { type, queue, priority, meta } = job;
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
      const copies = requests.map((request) => ({ ...request, queue: this.queueOf(request) }));
      let problem: string | null = 'must call next(), or throw to reject the jobs';
      await layer(copies, ctx, (changed = copies) => {
        if (!isSameShape(changed, requests)) {
          problem = `must pass next() an array with one request for each of the ${requests.length} that it received`;
          throw new InvalidArgumentError(field, problem);
        }
        problem = null;
        return next(changed);
      });
      if (problem !== null) throw new InvalidArgumentError(field, problem);
    };
  }
}

function isSameShape(changed: unknown, requests: Requests): boolean {
  return (
    Array.isArray(changed) &&
    changed.length === requests.length &&
    Array.from(changed).every((request) => typeof request === 'object' && request !== null)
  );
}

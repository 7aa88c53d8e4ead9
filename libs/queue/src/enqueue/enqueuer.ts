import type { EnqueueOptions, EnqueueOutcome, StorageAdapter } from '@orchd/storage/core';
import { scheduledAt } from '@orchd/storage/internal';
import type { Warnings } from '../mistakes/warnings.js';
import type { BatchEntry, JobRequest } from '../job/job-request.js';
import type { EnqueueChain } from '../middleware/chain.js';
import type { JobWaits } from '../results/job-waits.js';
import { mergeWarning } from '../worker-pool/handler-chain.js';
import { CleanUpMerges } from './clean-up-merges.js';
import { JobBatch } from './job-batch.js';
import type { JobFactory } from './job-factory.js';

export interface EnqueuerParts {
  readonly storage: StorageAdapter;
  readonly jobs: JobFactory;
  readonly middleware: EnqueueChain;
  readonly waits: JobWaits;
  readonly warnings: Warnings;
  /** Whether the job's handler is running in this process. */
  readonly isRunning: (id: string) => boolean;
}

/** Takes requests through their schemas and the middleware into the storage, for `QueueService` and for `ctx.children`. */
export class Enqueuer {
  /** How many jobs this process has created. */
  submitted = 0;
  readonly #merges: CleanUpMerges;

  constructor(private readonly parts: EnqueuerParts) {
    this.#merges = new CleanUpMerges(parts.storage, parts.warnings);
  }

  async one(request: JobRequest, sentAs: unknown, options: EnqueueOptions, validate = true): Promise<EnqueueOutcome> {
    const { storage, jobs, middleware } = this.parts;
    if (request.children !== undefined || !middleware.isEmpty)
      return (await this.batch([{ request, sentAs, path: '' }], options, validate))[0]!;
    const checked = jobs.prepare(request, '', validate);
    const prepared = (checked && 'then' in checked ? await checked : checked)?.value ?? request;
    const sentAtMs = this.#sending([prepared]);
    const outcome = this.#stored([prepared], await storage.enqueue([jobs.create(prepared, sentAs)], options), sentAtMs, options)[0]!;
    this.#warnIfStopped(outcome);
    return outcome;
  }

  /** Stores all of the jobs or none, and resolves with one outcome per entry. */
  async batch(entries: readonly BatchEntry[], options: EnqueueOptions, validate = true): Promise<EnqueueOutcome[]> {
    const { storage, jobs, middleware } = this.parts;
    const batch = new JobBatch(jobs, entries);
    for (const pending of batch.prepare(validate)) await pending;
    const ctx = { transaction: options.transaction, parent: options.lease?.id, capabilities: storage.capabilities };
    const store = async (requests: readonly JobRequest[]): Promise<EnqueueOutcome[]> => {
      const sentAtMs = this.#sending(requests);
      const outcomes = this.#stored(requests, await batch.store(requests, storage, options), sentAtMs, options);
      // Children are repeated along with their parent, so they get no warning.
      if (!options.lease) for (const outcome of batch.topLevel(outcomes)) this.#warnIfStopped(outcome);
      return outcomes;
    };
    return batch.topLevel(await middleware.run(batch.requests, ctx, store));
  }

  /** Forgets the outcomes of earlier jobs with the same ids, and returns the current time. */
  #sending(requests: readonly JobRequest[]): number {
    const { removed, clock } = this.parts.waits;
    for (const { id } of requests) if (id !== undefined) removed.forget(id);
    return clock.monoMs();
  }

  #stored(
    requests: readonly JobRequest[],
    outcomes: EnqueueOutcome[],
    sentAtMs: number,
    { transaction }: EnqueueOptions,
  ): EnqueueOutcome[] {
    const { jobs, waits, warnings, isRunning } = this.parts;
    outcomes.forEach((outcome, i) => {
      if (outcome.created) this.submitted++;
      else if (requests[i]!.unique) void this.#merges.check(outcome, sentAtMs);
      jobs.warnIfUngrouped(requests[i]!);
      waits.enqueued(outcome, sentAtMs, transaction !== undefined, requests[i]!.id !== undefined);
      const warning = !outcome.created && mergeWarning(requests[i]!, outcome, isRunning);
      if (warning) warnings.warn(warning);
    });
    return outcomes;
  }

  /** Warns if a request has returned a job that will not run. Schedulers repeat their requests on purpose, so their runs are exempt. */
  #warnIfStopped({ id, type, state, created }: EnqueueOutcome): void {
    if (created || (state !== 'cancelled' && state !== 'dead')) return;
    if (scheduledAt({ id, type }) !== null) return;
    const problem = `a request for a '${type}' job returned a ${state} job with the same id or dedupeKey, so nothing will run`;
    const advice = 'That is expected for a duplicate request. If the request is for new work, give it its own id or dedupeKey';
    this.parts.warnings.warn(`${problem}. ${advice}`, `repeat of stopped ${type}`);
  }
}

import type { EnqueueOutcome } from '@orchd/storage/core';
import { checkOptionNames, checkOptions, is } from '@orchd/storage/internal';
import type { JobFactory } from '../enqueue/job-factory.js';
import { checkGivenDuration, isDuration } from '../mistakes/durations.js';
import type { Warnings } from '../mistakes/warnings.js';
import type { JobRequest } from '../job/job-request.js';
import type { Job } from '../job/job.js';
import { inWords } from '../logging/log.js';
import type { JobWaits, MarkedRequest } from './job-waits.js';
import { AWAITED } from './marks.js';
import { checkedType, resultOf, resultOfRequest, wholeResult } from './results.js';

const WAIT_OPTIONS = ['timeoutMs', 'signal', 'type'];

interface WaitOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** `enqueue` and `waitFor` are the methods of `QueueService`, so that the overrides of a subclass apply. */
interface ResultsHost {
  readonly waits: JobWaits;
  readonly jobs: JobFactory;
  readonly warnings: Warnings;
  enqueue(request: JobRequest & { readonly [AWAITED]: unknown }, options: { sentAs: unknown }): Promise<EnqueueOutcome>;
  waitFor(id: string, options: WaitOptions): Promise<Job | null>;
  isDraining(): boolean;
}

/** Implements the methods of `QueueService` that wait for one job. */
export class JobResults {
  constructor(private readonly host: ResultsHost) {}

  async enqueueAndWait(request: JobRequest, given: WaitOptions | number): Promise<unknown> {
    const options: WaitOptions = asOptions(given);
    const { timeoutMs = 30_000, signal } = checkOptions('enqueueAndWait', options, { timeoutMs: isDuration(), signal: is.anything });
    signal?.throwIfAborted();
    const marked: MarkedRequest = {
      enqueue: (mark) => this.host.enqueue({ ...request, [AWAITED]: mark }, { sentAs: request }),
      mayLoseMark: (request.unique ?? request.debounce) !== undefined,
      warn: ({ type }, error) =>
        this.host.warnings.warn(`enqueueAndWait could not remove a '${type}' job, which stays until it is pruned: ${inWords(error)}`),
    };
    const end = await this.host.waits.forRequest(marked, timeoutMs, signal);
    return resultOfRequest(end, signal, this.host.isDraining(), () => this.host.jobs.create(request, request));
  }

  async waitFor(id: string, given: WaitOptions | number): Promise<Job | null> {
    const options = asOptions(given);
    checkOptionNames('waitFor', options, WAIT_OPTIONS);
    return checkedType(await this.host.waits.forJob(id, timeoutOf(options), options.signal), options.type);
  }

  async result(id: string, given: WaitOptions | number): Promise<unknown> {
    checkOptionNames('result', asOptions(given), WAIT_OPTIONS);
    const { type, ...options } = asOptions(given);
    // A notice does not include the job's type.
    const waiting = type === undefined ? this.host.waits.forResult(id, timeoutOf(options), options.signal) : this.host.waitFor(id, options);
    const job = await waiting.catch((error: unknown) => {
      options.signal?.throwIfAborted();
      throw error;
    });
    if (job !== null && !('state' in job)) return wholeResult(id, job.result);
    return resultOf(id, checkedType(job, type), options.signal, this.host.isDraining());
  }
}

function asOptions(given: WaitOptions | number): WaitOptions & { type?: string } {
  return typeof given === 'number' ? { timeoutMs: given } : given;
}

function timeoutOf({ timeoutMs }: WaitOptions): number {
  return checkGivenDuration('timeoutMs', timeoutMs ?? 30_000);
}

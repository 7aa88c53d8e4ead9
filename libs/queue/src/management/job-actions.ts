import { InvalidArgumentError, type CancelOptions, type JobRecord, type StatesOption } from '@orchd/storage/core';
import { checkFlag, checkOptionNames, checkStates, requireCapability } from '@orchd/storage/internal';
import type { SignalOptions } from '../handler/define-signal.js';
import type { SignalDefinition } from '../handler/durable-context.js';
import type { JobEvents } from '../handler/job-events.js';
import { toJob, type Job } from '../job/job.js';
import { shown } from '../job/unreadable.js';
import type { Log } from '../logging/log.js';
import type { Warnings } from '../mistakes/warnings.js';
import { changeWait, getIfAllowed } from '../workflow/saved/wait-changes.js';
import type { JobWaits } from '../results/job-waits.js';
import type { BulkHost } from './bulk-changes.js';
import type { BulkAction, BulkFilter, BulkOptions, BulkReport } from './bulk-types.js';
import { runBulk } from './bulk.js';
import { cancelJob, cancelTree } from './cancel-tree.js';
import type { JobEdits, NamedWait } from './job-edits.js';
import { prepareRetry, retryFrom } from './retry-from.js';
import { sendSignal } from './send-signal.js';

export type CancelJobOptions = CancelOptions & { readonly children?: boolean };

interface ActionParts extends Pick<BulkHost, 'storage' | 'cancelledRuns' | 'cancel' | 'assertAccepting'> {
  readonly log: Log;
  readonly warnings: Warnings;
  readonly waits: JobWaits;
  readonly events: JobEvents;
  readonly edits: JobEdits;
}

/** Implements the methods of `QueueService` that retry, run, cancel, delete and signal jobs. */
export class JobActions {
  readonly #bulk: BulkHost;

  constructor(private readonly parts: ActionParts) {
    const { events, edits } = parts;
    this.#bulk = { ...parts, hasCancelledListener: () => events.hasListeners(['cancelled']), runNow: edits.runListed.bind(edits) };
  }

  async cancel(id: string, options?: CancelJobOptions): Promise<Job> {
    const { storage, waits, events, cancelledRuns } = this.parts;
    if (typeof options !== 'number') checkOptionNames('cancel', options, ['children', 'force', 'dead', 'states']);
    const children = checkFlag('children', options?.children ?? false);
    if (checkFlag('dead', options?.dead)) requireCapability(storage.capabilities, 'cancelsDead', 'dead');
    const states = checkStates(options?.states);
    if (states && options?.dead) throw new InvalidArgumentError('states', 'cannot be combined with dead');
    const how = { force: options?.force, dead: options?.dead, ...(states && { states }) };
    const job = await (children ? cancelTree(storage, waits, events, id, how) : cancelJob(storage, events, id, how));
    await cancelledRuns.add(job);
    return this.#toJob(job);
  }

  async retry(id: string, options?: { from?: string }): Promise<Job> {
    if (typeof options !== 'number') checkOptionNames('retry', options, ['from']);
    this.parts.assertAccepting();
    const retry = async (): Promise<Job> => this.#toJob(await this.parts.edits.retry(id));
    return options?.from === undefined ? retry() : retryFrom(this.parts.storage, id, options.from, retry);
  }

  async previewRetry(id: string, options: { from: string }): Promise<{ forgets: readonly string[]; keeps?: readonly string[] }> {
    checkOptionNames('previewRetry', options, ['from']);
    const { names, keeps } = (await prepareRetry(this.parts.storage, id, options?.from)).plan;
    return { forgets: names, ...(keeps && { keeps }) };
  }

  async runNow(id: string): Promise<Job> {
    return this.#toJob(await this.parts.edits.runNow(id, await getIfAllowed(this.parts.storage, id)));
  }

  async stopWait(id: string, wait: NamedWait): Promise<Job> {
    return this.#toJob(await this.parts.edits.runNow(id, await this.parts.storage.get(id), wait));
  }

  async changeWait<T>(id: string, until: number, move: () => Promise<T>): Promise<T> {
    const { storage } = this.parts;
    return changeWait(storage, await storage.get(id), until, move);
  }

  async delete(id: string, options?: StatesOption): Promise<boolean> {
    const { storage, waits, cancelledRuns } = this.parts;
    if (typeof options === 'object') checkOptionNames('delete', options, ['states']);
    const states = options?.states;
    waits.forget(id);
    const isDeleted = await storage.deleteJob(id, { states });
    if (isDeleted || states === undefined) await cancelledRuns.remove(id);
    return isDeleted;
  }

  signal(id: string, name: string | SignalDefinition, value: unknown, options: SignalOptions): Promise<{ created: boolean }> {
    return sendSignal(this.parts.storage, this.parts.warnings, id, name, value, options);
  }

  bulk(action: BulkAction, filter: BulkFilter, options: BulkOptions): Promise<BulkReport> {
    return runBulk(this.#bulk, action, filter, options, this.parts.log);
  }

  async #toJob(record: JobRecord): Promise<Job> {
    return toJob(await shown(this.parts.storage, record));
  }
}

import { isNativeError } from 'node:util/types';
import { Logger } from '@nestjs/common';
import { InvalidArgumentError, type JobRecord, type StorageAdapter } from '@orchd/storage';
import { toJob, type Job } from '../job/job.js';
import { inWords } from '../maintenance/log.js';

/**
 * `done`; `failed`: an attempt has failed, and right after it `retry` where another one follows, or `dead` where it was the last; `progress`, at
 * most once a second and once more at the end.
 */
export type JobEventName = 'done' | 'failed' | 'retry' | 'dead' | 'progress';

const EVENTS: readonly JobEventName[] = ['done', 'failed', 'retry', 'dead', 'progress'];

/** @param error after a failed attempt: what was thrown, or an error that says how the attempt ended */
export type JobListener = (job: Job, error?: Error) => unknown;

interface Subscription {
  readonly event: JobEventName;
  readonly type: string | undefined;
  readonly listener: JobListener;
}

/** What becomes of the jobs that workers of this process run. Other processes tell of theirs. */
export class JobEvents {
  readonly #subscriptions: Subscription[] = [];
  /** By job. Its events keep their order, though an earlier read may take longer than a later one. */
  readonly #readings = new Map<string, Promise<unknown>>();
  readonly #log = new Logger(JobEvents.name);
  #underWay = 0;
  /** @internal Called when the last listener has ended, for a shutdown that waits for them. */
  onIdle: (() => void) | null = null;

  /** @internal No listener runs or is about to. */
  get isIdle(): boolean {
    return this.#underWay === 0;
  }

  /**
   * The listener is called once the storage has taken what it is told of. Only a shutdown waits for it, and what it throws is logged.
   *
   * @param options.type only jobs of this type
   */
  on(event: JobEventName, listener: JobListener, options: { readonly type?: string | undefined } = {}): void {
    if (!EVENTS.includes(event)) throw new InvalidArgumentError('event', `must be one of ${EVENTS.join(', ')}, not '${event}'`);
    this.#subscriptions.push({ event, listener, type: options.type });
  }

  /** @internal The job types that listeners have been restricted to. */
  types(): Set<string> {
    return new Set(this.#subscriptions.flatMap(({ type }) => type ?? []));
  }

  /** @internal `change`: what has become of the job, which may have gone on since, or be forgotten. */
  emit(events: readonly JobEventName[], storage: StorageAdapter, record: JobRecord, change: Partial<Job>, thrown?: unknown): void {
    if (this.#subscriptions.length === 0) return;
    const told = events.flatMap((event) =>
      this.#subscriptions.filter((one) => one.event === event && (one.type ?? record.type) === record.type),
    );
    if (told.length === 0) return;
    this.#underWay++;
    void this.#tell(told, storage, record, change, thrown).finally(() => {
      if (--this.#underWay === 0) this.onIdle?.();
    });
  }

  async #tell(told: Subscription[], storage: StorageAdapter, record: JobRecord, change: Partial<Job>, thrown: unknown): Promise<void> {
    const reading = Promise.all([storage.get(record.id).catch(() => null), this.#readings.get(record.id)]).then(([job]) => job);
    this.#readings.set(record.id, reading);
    const kept = await reading;
    if (this.#readings.get(record.id) === reading) this.#readings.delete(record.id);
    // Side by side: one that waits holds up no other.
    const calls = told.map(async ({ event, listener }) => {
      try {
        await listener({ ...toJob(kept ?? record), ...change }, ...(change.error ? [errorOf(thrown, change.error.message)] : []));
      } catch (failure) {
        this.#log.error(`a listener of '${event}' failed at job ${record.id} (${record.type}): ${inWords(failure)}`);
      }
    });
    await Promise.all(calls);
  }
}

function errorOf(thrown: unknown, message: string): Error {
  return isNativeError(thrown) ? thrown : new Error(message, { cause: thrown });
}

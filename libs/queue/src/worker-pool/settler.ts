import {
  backoffDelayMs,
  InvalidArgumentError,
  LIMITS,
  type BackoffBounds,
  type JobError,
  type JobRecord,
  type StorageAdapter,
} from '@orchd/storage';
import type { Completion } from '../handler/handler.js';
import { outcomeOf } from '../handler/handler-outcome.js';
import type { JobEventName } from '../handler/job-events.js';
import type { Job } from '../job/job.js';
import { ResultText, resultText } from '../job/result-text.js';
import { inWords } from '../maintenance/log.js';
import type { Delivery } from './delivery.js';
import { failureText, placesOf, shortPlace } from './failure-text.js';
import type { PendingSettles, Settle } from './pending-settles.js';
import type { DeliveryOutcome, DeliveryReport, PoolSettings } from './pool-options.js';
import type { PoolCounters } from './pool-snapshot.js';
import { HandlerCrashed, HandlerUnavailable } from './runner.js';

/** Hundreds of jobs may fail at once. */
const WARN_EVERY_MS = 60_000;
/** Of a storage that hands out types which it was not asked for: each job that is given back waits for longer than the last time. */
const UNASKED: BackoffBounds = { baseMs: 1000, capMs: 60_000 };

/**
 * Decides how a delivery ends, and tells the storage, the log and the job's listeners. The worker does not wait for the storage: it goes on with its
 * next job at once.
 */
export class Settler {
  /** Of a failure that is followed by another attempt, by type. */
  readonly #warnedAtMs = new Map<string, number>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly counters: PoolCounters,
    private readonly pending: PendingSettles,
  ) {}

  /** For `ctx.complete`: ends the job in a transaction of its handler's. What became of that is looked up when the handler comes back. */
  readonly complete = async (delivery: Delivery, { transaction, result }: Completion): Promise<void> => {
    if (transaction === undefined) throw new InvalidArgumentError('transaction', 'is missing: without one, return the result');
    const { job } = delivery;
    const { text, losses } = resultText(result, LIMITS.text);
    const isTold = delivery.hasProgress || losses.length > 0;
    this.#tellLosses(delivery, losses);
    if (isTold) await this.storage.extend([{ lease: job }], this.settings.leaseMs); // that was told before arrives before
    await this.storage.ack(job, text, { transaction });
    delivery.isCompleted = true;
  };

  /** The handler has returned. */
  succeed(delivery: Delivery, value: unknown): void {
    if (delivery.isCompleted) return this.#confirm(delivery, new Error('the transaction that completed it was not committed'));
    const { job, cancelRequested: cancelled } = delivery;
    const { text, losses } = value instanceof ResultText ? value : resultText(value, LIMITS.text);
    const settled = (): void => this.#tell(job, ['done'], { state: 'done' });
    const refused = (problem: string): void => {
      this.#tellLosses(delivery, [`its result could not be kept: ${problem}`]);
      this.pending.add({ job, cancelled, settled, send: () => this.storage.ack(job, null) });
    };
    this.#tellLosses(delivery, losses);
    this.pending.add({ job, cancelled, settled, refused, send: () => this.storage.ack(job, text) });
    this.#report(delivery, 'done');
  }

  /** The handler has thrown, or could not be run. */
  fail(delivery: Delivery, thrown: unknown): void {
    if (delivery.isCompleted) return this.#confirm(delivery, thrown);
    const { job } = delivery;
    if (thrown instanceof HandlerUnavailable) return this.cannotRun(job);
    if (thrown instanceof HandlerCrashed) return this.#retry(delivery, { code: 'crashed', message: thrown.message });
    const outcome = outcomeOf(thrown);
    const message = failureText(thrown, LIMITS.errorMessage);
    if (outcome?.verb === 'snooze') this.#snooze(delivery, outcome.inMs);
    else if (outcome?.verb === 'discard') this.#discard(delivery, message, thrown);
    else this.#retry(delivery, { code: 'failed', message }, thrown);
  }

  timeOut(delivery: Delivery, why: string): void {
    this.#retry(delivery, { code: 'timeout', message: why });
  }

  /** The worker is silent: the job goes to another one. */
  requeue(delivery: Delivery, why: string): void {
    this.#saveProgress(delivery);
    const { job } = delivery;
    const settled = (): void => {
      this.counters.requeued++;
      // R6: one more than it may have.
      if (job.requeues < job.maxRequeues) return;
      const error = { code: 'hung', message: why, at: this.settings.clock.wallMs() } as const;
      this.#tell(job, ['dead'], { state: 'dead', error });
    };
    this.#end({ job, settled, send: () => this.storage.requeue(job, 'hung', why) });
    this.#report(delivery, 'hung');
  }

  /** The handler was ended because its job is to be cancelled. */
  cancel(delivery: Delivery): void {
    this.release(delivery.job);
    this.#report(delivery, 'cancelled');
  }

  /** Untouched, no attempt charged. */
  release(job: JobRecord, inMs = 0): void {
    this.#end({ job, send: () => this.storage.release(job, { inMs }) });
  }

  /** The job was handed out in vain: this process has no handler for it, or one that does not load. No attempt charged. */
  cannotRun(job: JobRecord): void {
    const { types = false } = this.storage.capabilities;
    this.release(job, types ? 0 : backoffDelayMs(UNASKED, job.releases + 1, this.settings.random));
  }

  /** @param otherwise why this attempt has failed, if the transaction that completed the job was not committed */
  #confirm(delivery: Delivery, otherwise: unknown): void {
    const { job, cancelRequested: cancelled } = delivery;
    let found: JobRecord | null;
    const send = async (): Promise<void> => void (found = await this.storage.get(job.id));
    const settled = (): void => {
      delivery.isCompleted = false;
      if (found !== null && found.epoch !== job.epoch) this.counters.staleRejected++;
      else if (found?.state === 'active') this.fail(delivery, otherwise);
      else if (found === null || found.state === 'done') {
        this.#tell(job, ['done'], { state: 'done' });
        this.#report(delivery, 'done');
      } // In any other state it was rolled back, and a time-out or a cancellation has ended the delivery.
    };
    this.pending.add({ job, cancelled, settled, send });
  }

  #snooze(delivery: Delivery, inMs: number): void {
    this.#saveProgress(delivery);
    this.release(delivery.job, inMs);
    this.#report(delivery, 'snoozed');
  }

  #discard(delivery: Delivery, message: string, thrown: unknown): void {
    const { job } = delivery;
    const error: JobError = { code: 'discarded', message, place: this.#placeOf(thrown) };
    const settled = (): void => {
      this.settings.log.warn(`job ${job.id} (${job.type}) is dead: discarded: ${message}`);
      this.#tellFailure(job, error, 'dead', thrown);
    };
    this.#saveProgress(delivery);
    this.#end({ job, settled, send: () => this.storage.nack(job, error, { dead: true }) });
    this.#report(delivery, 'discarded', thrown);
  }

  #retry(delivery: Delivery, error: JobError, thrown?: unknown): void {
    const { job, cancelRequested } = delivery;
    // Each error has one place; the last attempt leaves more of its stack in the job's log.
    const places = hasAnother(job) ? [] : placesOf(thrown);
    for (const place of places) delivery.progress.log(place);
    this.#saveProgress(delivery);
    this.#end(this.#failure(job, { ...error, place: this.#placeOf(thrown) }, cancelRequested, places, thrown));
    this.#report(delivery, error.code, thrown);
  }

  #placeOf(thrown: unknown): string {
    const line = shortPlace(placesOf(thrown));
    return line === undefined ? this.settings.owner : `${line} on ${this.settings.owner}`;
  }

  /** What the storage will never take as it is becomes a failure, so that the job does not stay active. */
  #end(settle: Settle): void {
    const refused = (problem: string): void => {
      const error: JobError = { code: 'failed', message: `its end could not be kept: ${problem}` };
      this.pending.add(this.#failure(settle.job, error, settle.cancelled));
    };
    this.pending.add({ ...settle, refused });
  }

  /** An attempt has failed: another one follows, or the job is dead. */
  #failure(job: JobRecord, error: JobError, cancelled = false, places: readonly string[] = [], thrown?: unknown): Settle {
    // Attempt n has failed, so the delay is the one before n + 1 (R5).
    const retryInMs = backoffDelayMs(job.backoff, job.attempts + 1, this.settings.random);
    const settled = (): void => {
      if (cancelled) return;
      const { log } = this.settings;
      const reason = `${error.code}: ${error.message}`;
      if (hasAnother(job)) {
        this.counters.retried++;
        this.#tellRetry(job, reason, thrown);
      } else log.warn([`job ${job.id} (${job.type}) is dead: ${reason}`, ...places].join('\n    '));
      this.#tellFailure(job, error, hasAnother(job) ? 'retry' : 'dead', thrown);
    };
    return { job, cancelled, settled, send: () => this.storage.nack(job, error, { retryInMs }) };
  }

  /** A warning for the first failure of a type and once a minute, with its place: a mistake in a new handler shows long before its job is dead. */
  #tellRetry(job: JobRecord, reason: string, thrown: unknown): void {
    const { log, clock } = this.settings;
    const text = `job ${job.id} (${job.type}) failed, attempt ${job.attempts + 1} of ${job.maxAttempts}: ${reason}`;
    const nowMs = clock.monoMs();
    if (nowMs - (this.#warnedAtMs.get(job.type) ?? -Infinity) < WARN_EVERY_MS) return log.debug(text);
    this.#warnedAtMs.set(job.type, nowMs);
    log.warn([text, ...placesOf(thrown)].join('\n    '));
  }

  /** Once for each delivery: a handler that was given up may still come back. After the settle, which a listener that throws must not hold up. */
  #report(delivery: Delivery, outcome: DeliveryOutcome, thrown?: unknown): void {
    const { onDelivered, clock } = this.settings;
    const { job, enteredAtMs, cancelRequested } = delivery;
    if (onDelivered.length === 0 || Number.isNaN(enteredAtMs)) return;
    delivery.enteredAtMs = NaN;
    const report: DeliveryReport = {
      id: job.id,
      type: job.type,
      queue: job.queue,
      outcome: cancelRequested ? 'cancelled' : outcome,
      // A redrive counts starts anew, but leaves the error.
      waitedMs: job.starts === 1 && job.error === null ? Math.max(0, job.startedAt! - job.runAt) : null,
      ranMs: clock.monoMs() - enteredAtMs,
      attempt: job.attempts + 1,
      thrown,
    };
    for (const listener of onDelivered) listener(report);
  }

  /** In the same turn as the verb that ends the delivery, and before it, so that the last words are kept. */
  #saveProgress(delivery: Delivery): void {
    if (!delivery.hasProgress) return;
    const { job } = delivery;
    const taken = delivery.progress.take();
    this.storage.extend([{ lease: job, ...taken }], this.settings.leaseMs).catch((error: unknown) => {
      this.settings.log.debug(`the progress of job ${job.id} was lost: ${inWords(error)}`);
    });
    if (taken.progress) this.#tell(job, ['progress'], { progress: taken.progress });
  }

  #tellFailure(job: JobRecord, error: JobError, next: 'retry' | 'dead', thrown: unknown): void {
    const state = next === 'dead' ? 'dead' : 'delayed';
    const change = { state, attempts: job.attempts + 1, error: { ...error, at: this.settings.clock.wallMs() } } as const;
    this.#tell(job, ['failed', next], change, thrown);
  }

  #tell(job: JobRecord, events: readonly JobEventName[], change: Partial<Job>, thrown?: unknown): void {
    this.settings.events.emit(events, this.storage, job, change, thrown);
  }

  /** What a handler returned and no storage can keep is named in the log and on its job. */
  #tellLosses(delivery: Delivery, losses: readonly string[]): void {
    const { id, type } = delivery.job;
    for (const loss of losses) {
      delivery.progress.log(loss);
      this.settings.log.warn(`job ${id} (${type}) is done, but ${loss}`);
    }
    this.#saveProgress(delivery);
  }
}

/** An attempt, should this one have failed. */
function hasAnother({ attempts, maxAttempts }: JobRecord): boolean {
  return attempts + 1 < maxAttempts;
}

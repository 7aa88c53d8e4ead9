import {
  backoffDelayMs,
  InvalidArgumentError,
  LIMITS,
  type JobError,
  type JobRecord,
  type ReleaseOptions,
  type StorageAdapter,
} from '@orchd/storage';
import type { Completion, DeliveryEndReason } from '../handler/handler.js';
import { outcomeOf } from '../handler/handler-outcome.js';
import { ResultText, resultText } from '../job/result-text.js';
import { inWords } from '../maintenance/log.js';
import type { Delivery, Outcome } from './delivery.js';
import { failureText, shortLocation, stackFrames } from './failure-text.js';
import { explainAbandonment } from './limits.js';
import type { PendingSettles, Settle } from './pending-settles.js';
import { POLICY } from './policy.js';
import type { PoolSettings } from './pool-options.js';
import type { PoolCounters } from './pool-snapshot.js';
import { isLastAttempt, Reporter } from './reporter.js';
import { HandlerCrashed, HandlerUnavailable } from './runner.js';

/** The step that records a wait, and the release that starts it. */
export interface Wait {
  readonly key: string;
  readonly text: string;
  readonly release: ReleaseOptions;
}

/** Turns the outcome of a delivery into an ack, nack, release or requeue. The worker moves on without waiting for the storage. */
export class Settler {
  readonly #reporter: Reporter;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly counters: PoolCounters,
    private readonly pending: PendingSettles,
    /** Whether claims return only the types that this process can run. */
    private readonly claimsFilterTypes: () => boolean,
  ) {
    this.#reporter = new Reporter(storage, settings, counters);
  }

  settle(delivery: Delivery, outcome: Outcome): void {
    switch (outcome.kind) {
      case 'returned':
        if (!delivery.isCompleted) return this.#ack(delivery, outcome.value);
        return this.#confirmCommit(delivery, new Error('the transaction passed to ctx.complete was not committed'));
      case 'threw':
        return delivery.isCompleted ? this.#confirmCommit(delivery, outcome.error) : this.#threw(delivery, outcome.error);
      case 'abandoned':
        return this.#abandoned(delivery, outcome.reason);
    }
  }

  /** Implements `ctx.complete`: acks the job in the handler's transaction. `settle` later checks whether that was committed. */
  async complete(delivery: Delivery, { transaction, result }: Completion): Promise<void> {
    if (transaction === undefined)
      throw new InvalidArgumentError('transaction', 'is missing. Without one, return the result from the handler');
    const { job } = delivery;
    const { text, losses } = resultText(result, LIMITS.text);
    this.#reporter.resultLosses(delivery, losses);
    if (delivery.hasProgress) {
      this.#saveProgress(delivery);
      // The transaction is about to lock the job. Waiting for a second extend ensures that the progress has arrived by then.
      await this.storage.extend([{ lease: job }], this.settings.leaseMs);
    }
    await this.storage.ack(job, text, { transaction });
    delivery.isCompleted = true;
  }

  /** Returns the job to its queue without using an attempt. */
  release(job: JobRecord, inMs = 0): void {
    this.#send({ job, send: () => this.storage.release(job, { inMs }) });
  }

  /** Implements `ctx.sleep` and `ctx.children`. Unlike a snooze, a wait happens once per name, so it needs no throttle. */
  wait(delivery: Delivery, { key, text, release }: Wait): void {
    const { job, cancelRequested: cancelled } = delivery;
    this.#saveProgress(delivery);
    let isSaved = false;
    const send = async (): Promise<void> => {
      // Unlike the release, the save cannot be repeated once the job is waiting.
      if (!isSaved) await this.storage.save(job, key, text);
      isSaved = true;
      await this.storage.release(job, release);
    };
    this.#send({ job, cancelled, send });
    this.#reporter.delivered(delivery, 'snoozed');
  }

  /** Releases a job whose handler is missing in this process or fails to load. */
  releaseUnrunnable(job: JobRecord): void {
    const { unrunnableBackoff } = POLICY.settle;
    this.release(job, this.claimsFilterTypes() ? 0 : backoffDelayMs(unrunnableBackoff, job.releases + 1, this.settings.random));
  }

  #ack(delivery: Delivery, value: unknown): void {
    const { job, cancelRequested: cancelled } = delivery;
    const { text, losses } = value instanceof ResultText ? value : resultText(value, LIMITS.text);
    const onStored = (): void => this.#reporter.done(job);
    const onInvalid = (problem: string): void => {
      this.#reporter.resultLosses(delivery, [`its result could not be stored: ${problem}`]);
      this.#saveProgress(delivery);
      this.pending.add({ job, cancelled, onStored, send: () => this.storage.ack(job, null) });
    };
    this.#reporter.resultLosses(delivery, losses);
    this.#saveProgress(delivery);
    this.pending.add({ job, cancelled, onStored, onInvalid, send: () => this.storage.ack(job, text) });
    this.#reporter.delivered(delivery, 'done');
  }

  #threw(delivery: Delivery, thrown: unknown): void {
    if (thrown instanceof HandlerUnavailable) return this.releaseUnrunnable(delivery.job);
    if (thrown instanceof HandlerCrashed) return this.#fail(delivery, { code: 'crashed', message: thrown.message });
    const requested = outcomeOf(thrown);
    if (requested?.verb === 'snooze') return this.#snooze(delivery, requested.inMs);
    const message = failureText(thrown, LIMITS.errorMessage);
    if (requested?.verb === 'discard') this.#discard(delivery, message, thrown);
    else this.#fail(delivery, { code: 'failed', message }, thrown);
  }

  #abandoned(delivery: Delivery, reason: DeliveryEndReason): void {
    const { job } = delivery;
    if (reason === 'shutdown') return this.release(job);
    if (reason === 'cancelled') {
      this.release(job);
      return this.#reporter.delivered(delivery, 'cancelled');
    }
    const message = explainAbandonment(delivery, reason, this.settings);
    this.settings.log.warn(`job ${job.id} (${job.type}) was taken from its worker: ${message}`);
    // After `lease_lost` another process may own the job, so nothing is sent to the storage.
    if (reason === 'timeout') this.#fail(delivery, { code: 'timeout', message });
    else if (reason === 'hung') this.#requeue(delivery, message);
  }

  /** Reads the job to learn whether the transaction of `ctx.complete` was committed. If it was not, the attempt fails with `thrown`. */
  #confirmCommit(delivery: Delivery, thrown: unknown): void {
    const { job, cancelRequested: cancelled } = delivery;
    let stored: JobRecord | null;
    const send = async (): Promise<void> => {
      stored = await this.storage.get(job.id);
    };
    // In a state that is not listed here, the transaction was rolled back and a timeout or cancellation has settled the job.
    const onStored = (): void => {
      if (stored !== null && stored.epoch !== job.epoch) this.counters.staleRejected++;
      else if (stored?.state === 'active') this.#threw(delivery, thrown);
      else if (stored === null || stored.state === 'done') {
        this.#reporter.done(job);
        this.#reporter.delivered(delivery, 'done');
      }
    };
    this.pending.add({ job, cancelled, onStored, send });
  }

  #requeue(delivery: Delivery, message: string): void {
    const { job } = delivery;
    this.#saveProgress(delivery);
    this.#send({ job, onStored: () => this.#reporter.requeued(job, message), send: () => this.storage.requeue(job, 'hung', message) });
    this.#reporter.delivered(delivery, 'hung');
  }

  #snooze(delivery: Delivery, requestedMs: number): void {
    const { job, signals } = delivery;
    const { belowMs, afterReleases, cycleMs } = POLICY.snoozeLoop;
    const isLooping = requestedMs < belowMs && job.releases - delivery.earlierWaits >= afterReleases && !signals.isDraining;
    const minimumMs = isLooping ? Math.ceil(cycleMs - (delivery.ranMs(this.settings.clock.monoMs()) ?? 0)) : 0;
    if (minimumMs > requestedMs) this.#reporter.snoozeLoop(job, requestedMs);
    this.#saveProgress(delivery);
    this.release(job, Math.max(requestedMs, minimumMs));
    this.#reporter.delivered(delivery, 'snoozed');
  }

  #discard(delivery: Delivery, message: string, thrown: unknown): void {
    const { job } = delivery;
    const error: JobError = { code: 'discarded', message, place: this.#locationOf(thrown) };
    this.#saveProgress(delivery);
    this.#send({
      job,
      onStored: () => this.#reporter.failed(job, error, thrown),
      send: () => this.storage.nack(job, error, { dead: true }),
    });
    this.#reporter.delivered(delivery, 'discarded', thrown);
  }

  #fail(delivery: Delivery, error: JobError, thrown?: unknown): void {
    const { job, cancelRequested } = delivery;
    if (delivery.signals.isDraining && !cancelRequested) {
      // Applications close their connections during a shutdown, so this failure says nothing about the job.
      this.#saveProgress(delivery);
      this.release(job);
      return this.#reporter.failedDuringShutdown(job, error);
    }
    // An error stores only one location, so the last attempt writes more of its stack to the job's log.
    if (isLastAttempt(job)) for (const frame of stackFrames(thrown)) delivery.progress.log(frame);
    this.#saveProgress(delivery);
    this.#send(this.#nack(job, { ...error, place: this.#locationOf(thrown) }, cancelRequested, thrown));
    this.#reporter.delivered(delivery, error.code, thrown);
  }

  #nack(job: JobRecord, error: JobError, cancelled = false, thrown?: unknown): Settle {
    // Attempt n has failed, so this is the delay before attempt n + 1 (R5).
    const retryInMs = backoffDelayMs(job.backoff, job.attempts + 1, this.settings.random);
    const onStored = (): void => {
      if (!cancelled) this.#reporter.failed(job, error, thrown);
    };
    return { job, cancelled, onStored, send: () => this.storage.nack(job, error, { retryInMs }) };
  }

  /** A settle that the storage rejects as invalid becomes a failed attempt, so that the job does not stay active. */
  #send(settle: Settle): void {
    const onInvalid = (problem: string): void => {
      const error: JobError = { code: 'failed', message: `its outcome could not be stored: ${problem}` };
      this.pending.add(this.#nack(settle.job, error, settle.cancelled));
    };
    this.pending.add({ ...settle, onInvalid });
  }

  /** Must be called just before the settle, in the same turn, because the lease is gone afterwards. */
  #saveProgress(delivery: Delivery): void {
    if (!delivery.hasProgress) return;
    const { job } = delivery;
    const update = delivery.progress.take();
    this.storage.extend([{ lease: job, ...update }], this.settings.leaseMs).catch((error: unknown) => {
      this.settings.log.debug(`the progress of job ${job.id} was lost: ${inWords(error)}`);
    });
    if (update.progress) this.settings.events.emit(['progress'], this.storage, job, { progress: update.progress });
  }

  #locationOf(thrown: unknown): string {
    const line = shortLocation(stackFrames(thrown));
    return line === undefined ? this.settings.owner : `${line} on ${this.settings.owner}`;
  }
}

import type { ExtendRequest, StorageAdapter } from '@orchd/storage/core';
import { leasesExpire } from '@orchd/storage/internal';
import { inWords } from '../../logging/log.js';
import { nextTurn } from '../../real-timers.js';
import { PeriodicService } from '../../time/periodic-service.js';
import type { Delivery } from '../delivery.js';
import { POLICY } from '../policy.js';
import type { PoolSettings } from '../pool-options.js';
import type { WorkerLoop } from '../run/worker-loop.js';

/** A tick may be late by this share of the interval before the event loop counts as blocked. */
const TOLERANCE = 0.1;

/**
 * Renews the leases of all running jobs in one call: after a third of the lease, or after a second if a job has new progress. The answer
 * also reports lost leases and cancellations. On a shared storage, a delivery whose lease cannot be renewed is in doubt from just
 * before the lease expires, because another process may claim the job after that.
 */
export class LeaseKeeper extends PeriodicService {
  protected readonly name = 'lease keeper';
  /** Ticks do not await this, because expiring leases must still be noticed while the storage does not answer. */
  #inFlight: Promise<boolean> | null = null;
  #isFailing = false;
  /** Whether the event loop has been blocked since the last renewal was sent. */
  #wasBlocked = false;

  constructor(
    private readonly settings: PoolSettings,
    private readonly storage: StorageAdapter,
    private readonly loop: WorkerLoop,
  ) {
    super(settings);
  }

  protected intervalMs(): number {
    return Math.min(POLICY.progressMs, this.settings.leaseMs / 3);
  }

  protected tick(_signal: AbortSignal, lateMs: number): void | Promise<void> {
    const isLate = lateMs > this.intervalMs() * TOLERANCE;
    this.#wasBlocked ||= isLate;
    // Timers run before sockets are read, so the answer to a renewal may already have arrived.
    return isLate && this.#inFlight ? nextTurn().then(() => this.#check(lateMs)) : this.#check(lateMs);
  }

  #check(lateMs: number): void {
    const nowMs = this.clock.monoMs();
    // After a long pause of this process, ask the storage first: the leases may still be valid (R8).
    // The same applies after a shorter pause, if the storage has granted the last renewal.
    const asksFirst = lateMs >= this.intervalMs() || (this.#wasBlocked && !this.#inFlight && !this.#isFailing);
    if (!asksFirst) this.#doubtExpiring(nowMs);
    // A job that cleans up keeps its worker only for as long as its steps need it.
    for (const delivery of this.loop.active()) if (delivery.cancelRequested && !delivery.steps?.isBusy) delivery.stopCancelled();
    if (this.#inFlight) return;
    const dueMs = nowMs + (this.settings.leaseMs * 2) / 3 + this.intervalMs() / 2;
    const due = this.loop.active().filter((delivery) => delivery.lease.untilMs <= dueMs || isProgressDue(delivery, nowMs));
    void this.#extend(due, nowMs);
  }

  /** Renews every lease of this process now. Resolves with false if the storage call failed. */
  async extendAll(): Promise<boolean> {
    await this.#inFlight;
    return this.#extend(this.loop.active(), this.clock.monoMs());
  }

  #extend(due: readonly Delivery[], nowMs: number): Promise<boolean> {
    const deliveries = due.filter(({ lease }) => lease.startRenewal());
    if (deliveries.length === 0) return Promise.resolve(true);
    this.#wasBlocked = false;
    const requests = deliveries.map((delivery) => extendRequest(delivery, nowMs));
    requests.forEach(({ progress }, i) => {
      if (progress) this.settings.deliveryEvents.emit({ kind: 'progressSent', job: deliveries[i]!.job, progress });
    });
    const work = this.storage
      .extend(requests, this.settings.leaseMs)
      .then((outcomes) => {
        this.#isFailing = false;
        deliveries.forEach((delivery, i) => this.loop.extended(delivery, outcomes[i]!, nowMs));
        return true;
      })
      .catch((error: unknown) => {
        if (!this.#isFailing) this.log.warn(`cannot renew leases, trying again: ${inWords(error)}`);
        this.#isFailing = true;
        requests.forEach((request, i) => deliveries[i]!.progress.putBack(request));
        return false;
      })
      .finally(() => {
        this.#inFlight = null;
        for (const { lease } of deliveries) lease.finishRenewal();
      });
    this.#inFlight = work;
    return work;
  }

  #doubtExpiring(nowMs: number): void {
    if (!leasesExpire(this.storage.capabilities)) return;
    // A lease that could expire before the next tick is in doubt from now on.
    const marginMs = this.intervalMs() * (1 + TOLERANCE);
    for (const delivery of this.loop.active()) {
      // At the start gate, a failed renewal releases the job, whereas doubt would cost it a requeue.
      if (!delivery.isGated && delivery.lease.untilMs - marginMs <= nowMs) this.loop.doubt(delivery);
    }
  }
}

function isProgressDue({ hasProgress, progressSentAtMs }: Delivery, nowMs: number): boolean {
  return hasProgress && nowMs - progressSentAtMs >= POLICY.progressMs;
}

function extendRequest(delivery: Delivery, nowMs: number): ExtendRequest {
  if (!isProgressDue(delivery, nowMs)) return { lease: delivery.job };
  delivery.progressSentAtMs = nowMs;
  return { lease: delivery.job, ...delivery.progress.take() };
}

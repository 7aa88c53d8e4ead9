import type { ExtendOutcome, StorageAdapter } from '@orchd/storage/core';
import { renewAfterStall, StallWatch } from '@orchd/storage/internal';
import { nextTurn } from '../../real-timers.js';
import type { Delivery, DeliveryHost } from '../delivery.js';
import type { PoolSettings } from '../pool-options.js';

/** What the gate needs from the worker loop. */
export interface GatedLoop extends Pick<DeliveryHost, 'abandon'> {
  extended(delivery: Delivery, outcome: ExtendOutcome, sentAtMs: number): void;
}

/**
 * Keeps a process that has stalled from starting jobs that another worker may have run since (R8). After a stall of half a lease, handlers
 * start only when their leases have been renewed. A process that runs normally never waits here.
 */
export class StartGate {
  readonly stalls: StallWatch;
  readonly #stale = new Set<Delivery>();
  #renewal: Promise<void> | null = null;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly loop: () => GatedLoop,
  ) {
    this.stalls = new StallWatch(settings.clock, settings.leaseMs);
  }

  /**
   * Returns null if the handler may start now. Otherwise, await the promise and ask again, because an earlier handler may block in between.
   * Jobs with fresh leases also wait for a renewal, or a backlog of blocking jobs could keep overtaking the stale ones.
   */
  wait(delivery: Delivery): Promise<void> | null {
    if (delivery.isGated && delivery.cancelRequested) this.loop().abandon(delivery, 'cancelled');
    const isStale = this.stalls.hasStalledSince(delivery.lease.confirmedAtMs) && delivery.lease.isStartOverdue;
    if (!delivery.isActive) {
      delivery.isGated ||= isStale;
      return null;
    }
    if (isStale) {
      this.#stale.add(delivery);
      this.#renewal ??= this.#renew();
    }
    delivery.setGated(this.#renewal !== null);
    return this.#renewal;
  }

  async #renew(): Promise<void> {
    const { clock, leaseMs } = this.settings;
    // The other jobs of the claim or the batch arrive in the meantime.
    await nextTurn();
    const deliveries = [...this.#stale];
    const jobs = deliveries.map(({ job }) => job);
    const sentAtMs = clock.monoMs();
    const leftMs = deliveries.reduce((least, { lease }) => Math.min(least, lease.untilMs - sentAtMs), leaseMs);
    const outcomes = await renewAfterStall(this.storage, jobs, { leaseMs, leftMs, clock });
    for (const [i, delivery] of deliveries.entries()) {
      delivery.lease.allowHandler(sentAtMs);
      if (outcomes) this.loop().extended(delivery, outcomes[i]!, sentAtMs);
      else this.loop().abandon(delivery, 'shutdown'); // This releases the job, which uses no requeue.
    }
    this.#stale.clear();
    this.#renewal = null;
  }
}

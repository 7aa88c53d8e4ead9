import type { ExtendOutcome, StorageAdapter } from '@orchd/storage/core';
import { renewAfterStall, StallWatch } from '@orchd/storage/internal';
import { nextTurn } from '../../real-timers.js';
import { leaseAfterDelay, MAX_LEASES } from '../delivery-lease.js';
import type { Delivery, DeliveryHost } from '../delivery.js';
import type { PoolSettings } from '../pool-options.js';

/** What the gate needs from the worker loop. */
export interface GatedLoop extends Pick<DeliveryHost, 'abandon'> {
  extended(delivery: Delivery, outcome: ExtendOutcome, sentAtMs: number, leaseMs: number): void;
}

/**
 * Keeps a process that has stalled from starting jobs that another worker may have run since (R8). After a stall of half a lease, handlers
 * start only when their leases have been renewed. A process that runs normally never waits here.
 */
export class StartGate {
  readonly stalls: StallWatch;
  readonly #stale = new Set<Delivery>();
  #renewal: Promise<void> | null = null;
  /** The duration of the next renewal, if the last one took longer than an ordinary lease. */
  #longLeaseMs: number | null = null;
  #hasWarned = false;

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
    const isStale = delivery.lease.isStaleForHandler(this.stalls, delivery.isGated);
    if (!delivery.isActive) {
      delivery.isGated ||= isStale;
      return null;
    }
    if (isStale) this.#renewal ??= this.#renew();
    // A fresh lease would not outlast the next late answer either.
    const isProlonged = this.#renewal !== null && this.#longLeaseMs !== null;
    if (isStale || isProlonged) this.#stale.add(delivery);
    delivery.lease.setProlonged(isProlonged);
    delivery.setGated(this.#renewal !== null);
    return this.#renewal;
  }

  async #renew(): Promise<void> {
    const { clock, leaseMs } = this.settings;
    // The other jobs of the claim or the batch arrive in the meantime.
    await nextTurn();
    const deliveries = [...this.#stale];
    const jobs = deliveries.map(({ job }) => job);
    const [sentAtMs, sentAt] = [clock.monoMs(), clock.wallMs()];
    const leftMs = deliveries.reduce((least, { lease }) => Math.min(least, lease.untilMs - sentAtMs), leaseMs);
    const askedMs = this.#longLeaseMs ?? leaseMs;
    const grantedMs = deliveries.map(({ lease }) => (lease.isRenewing ? leaseMs : askedMs));
    const outcomes = await renewAfterStall(this.storage, jobs, { leaseMs: askedMs, leftMs, clock });
    const tookMs = clock.monoMs() - sentAtMs;
    // The monotonic clock can stop while a machine sleeps.
    const delayMs = Math.max(tookMs, clock.wallMs() - sentAt);
    if (outcomes) this.#adaptTo(delayMs);
    for (const [i, delivery] of deliveries.entries()) {
      // At most one lease is counted, so that ordinary renewals shorten a longer one soon after the handler has started.
      const lastsMs = Math.min(grantedMs[i]! - delayMs, leaseMs);
      delivery.lease.allowHandler(lastsMs);
      if (outcomes) this.loop().extended(delivery, outcomes[i]!, sentAtMs, tookMs + lastsMs);
      else this.loop().abandon(delivery, 'shutdown'); // This releases the job, which uses no requeue.
    }
    this.#stale.clear();
    this.#renewal = null;
  }

  #adaptTo(delayMs: number): void {
    const { leaseMs, log } = this.settings;
    const longestMs = MAX_LEASES * leaseMs;
    if (this.#longLeaseMs === longestMs && delayMs >= longestMs && !this.#hasWarned) {
      this.#hasWarned = true;
      log.warn(
        `jobs cannot start, because this process is repeatedly frozen for more than ${MAX_LEASES} leases of ${leaseMs} ms. ` +
          'Run the workers as in docs/guides/short-lived-workers.md, or raise leaseMs',
      );
    }
    this.#longLeaseMs = leaseAfterDelay(delayMs, leaseMs);
    // A later stall must not inherit the longer lease, which would delay a takeover for no reason.
    void nextTurn().then(() => {
      if (this.#renewal === null) this.#longLeaseMs = null;
    });
  }
}

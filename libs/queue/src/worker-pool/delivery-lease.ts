import type { Clock } from '@orchd/storage/core';

/** What a worker knows about the lease of one delivery (R8). Timestamps are monotonic milliseconds. */
export class DeliveryLease {
  #untilMs: number;
  #confirmedAtMs: number;
  /** Until this time, the last check of the lease allows the handler or a step to start. */
  #mayStartUntilMs = -Infinity;
  #isInDoubt = false;
  #wasBlocked = false;

  constructor(
    private readonly clock: Clock,
    private readonly leaseMs: number,
    claim: { readonly sentAtMs: number; readonly claimedAtMs: number },
  ) {
    this.#untilMs = claim.claimedAtMs + leaseMs;
    this.#confirmedAtMs = claim.sentAtMs;
  }

  /** The lease is known to last at least until then. */
  get untilMs(): number {
    return this.#untilMs;
  }

  /**
   * When the last claim or renewal that the storage granted was sent. Unlike `untilMs`, this cannot be wrong if the process was frozen
   * while the reply to its claim was on the way.
   */
  get confirmedAtMs(): number {
    return this.#confirmedAtMs;
  }

  /** Whether the lease could not be renewed in time, so that another worker may have the job by now. */
  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /** Whether the lease has run out because this process was blocked, and not because of an outage. */
  get wasBlocked(): boolean {
    return this.#wasBlocked;
  }

  get isStartOverdue(): boolean {
    return this.clock.monoMs() >= this.#mayStartUntilMs;
  }

  /** Records a renewal that the storage has granted. */
  renewed(sentAtMs: number, leaseMs: number): void {
    if (sentAtMs < this.#confirmedAtMs) return;
    this.#confirmedAtMs = sentAtMs;
    this.#untilMs = sentAtMs + leaseMs;
    // A renewal that has waited for the storage may be older than a lease.
    this.#isInDoubt &&= this.#untilMs <= this.clock.monoMs();
    this.#wasBlocked &&= this.#isInDoubt;
  }

  doubt(): void {
    this.#isInDoubt = true;
  }

  /** In an outage, a lease is in doubt before it expires. Any other lease runs out only if timers could not run, which this reports. */
  detectBlock(): boolean {
    if (this.#isInDoubt || this.clock.monoMs() <= this.#untilMs) return false;
    return (this.#wasBlocked = true);
  }

  /** A process that stalls during every renewal must still start the jobs whose leases are certain to last. */
  allowHandler(sentAtMs: number): void {
    this.#mayStartUntilMs = Math.min(sentAtMs + this.leaseMs, this.clock.monoMs() + this.leaseMs / 2);
  }

  /** A step must start even if every renewal takes longer than the lease. */
  allowStep(): void {
    this.#mayStartUntilMs = Math.max(this.#confirmedAtMs + this.leaseMs, this.clock.monoMs() + this.leaseMs / 2);
  }
}

import { LIMITS, type Clock } from '@orchd/storage/core';
import type { StallWatch } from '@orchd/storage/internal';

export const MAX_LEASES = 20;

/** Returns the duration for the renewal that follows an answer with this delay, or null if an ordinary lease is enough. */
export function leaseAfterDelay(delayMs: number, leaseMs: number): number | null {
  return delayMs < leaseMs ? null : Math.min(Math.ceil(3 * delayMs), MAX_LEASES * leaseMs, LIMITS.durationMs);
}

/** What a worker knows about the lease of one delivery (R8). Timestamps are monotonic milliseconds. */
export class DeliveryLease {
  #untilMs: number;
  /**
   * When the last claim or renewal that the storage granted was sent. Unlike `untilMs`, this cannot be wrong if the process was frozen
   * while the reply to its claim was on the way.
   */
  #confirmedAtMs: number;
  /** Until these times, the last checks of the lease allow the handler and a step to start. */
  #handlerUntilMs = -Infinity;
  #stepUntilMs = -Infinity;
  #isProlonged = false;
  #openRenewals = 0;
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

  /** Whether the lease could not be renewed in time, so that another worker may have the job by now. */
  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /** Whether the lease has run out because this process was blocked, and not because of an outage. */
  get wasBlocked(): boolean {
    return this.#wasBlocked;
  }

  get isStepOverdue(): boolean {
    return this.clock.monoMs() >= this.#stepUntilMs;
  }

  /** Whether an ordinary renewal is unanswered. The storage may apply it after a longer one, and so shorten the lease again. */
  get isRenewing(): boolean {
    return this.#openRenewals > 0;
  }

  /** Holds back the ordinary renewals while the job waits for a longer lease. */
  setProlonged(isProlonged: boolean): void {
    this.#isProlonged = isProlonged;
  }

  /** Returns false if no ordinary renewal may be sent. Otherwise, call `finishRenewal` after the answer. */
  startRenewal(): boolean {
    if (!this.#isProlonged) this.#openRenewals++;
    return !this.#isProlonged;
  }

  finishRenewal(): void {
    this.#openRenewals--;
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

  /** @param hasWaited Whether the job waits at the start gate, where its lease can also run out because an answer is slow. */
  isStaleForHandler(stalls: StallWatch, hasWaited: boolean): boolean {
    const isSuspect = stalls.hasStalledSince(this.#confirmedAtMs) || (hasWaited && this.clock.monoMs() >= this.#untilMs);
    return isSuspect && this.clock.monoMs() >= this.#handlerUntilMs;
  }

  /** @param stalls It is absent if leases do not expire. */
  isStaleForStep(stalls?: StallWatch): boolean {
    return this.clock.monoMs() >= this.#confirmedAtMs + this.leaseMs || stalls?.hasStalledSince(this.#confirmedAtMs) === true;
  }

  /** A process that stalls during every renewal must still start the jobs whose leases are certain to last for `leftMs`. */
  allowHandler(leftMs: number): void {
    this.#handlerUntilMs = this.clock.monoMs() + Math.min(leftMs, this.leaseMs / 2);
  }

  /** A step must start even if every renewal takes longer than the lease. */
  allowStep(): void {
    this.#stepUntilMs = Math.max(this.#confirmedAtMs + this.leaseMs, this.clock.monoMs() + this.leaseMs / 2);
  }
}

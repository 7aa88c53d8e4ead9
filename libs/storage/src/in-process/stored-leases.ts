import type { Clock, Lease, LeaseHolder } from '../contract/index.js';
import type { JobEntry, JobEvent } from '../job-table/index.js';

/** A lease that another process holds. */
export interface StoredLease extends Lease {
  readonly holder: LeaseHolder;
}

interface Tracked {
  readonly entry: JobEntry;
  readonly key: string;
  /** On the monotonic clock. It is Infinity if the lease lasts as long as its process. */
  expiresAtMs: number;
}

/** How often leases are checked while any of them can expire. */
const TICK_MS = 250;

/**
 * Tracks the active jobs whose leases other processes hold (R8). The job table stores each holder, and this class knows when its lease
 * expires. Time during which this process was blocked does not count, because no heartbeat could be received then.
 */
export class StoredLeases {
  readonly #byId = new Map<string, Tracked>();
  readonly #byKey = new Map<string, Set<JobEntry>>();
  #stopTimer: (() => void) | null = null;
  #tickDueMs = 0;
  #blockedMs = 0;

  /** @param onExpired Must requeue the jobs. Jobs that it does not requeue are reported again. */
  constructor(
    private readonly clock: Clock,
    private readonly onExpired: (leases: readonly Lease[]) => void,
  ) {}

  /** Starts or restarts the lease of an active job that has a holder. */
  start(entry: JobEntry): void {
    const [key, leaseMs] = entry.detail!.holder!;
    this.#byId.set(entry.id, { entry, key, expiresAtMs: leaseMs === 0 ? Infinity : this.#nowMs() + leaseMs });
    this.#byKey.getOrInsertComputed(key, () => new Set()).add(entry);
    if (leaseMs > 0 && this.#stopTimer === null) this.#setTimer();
  }

  /** Restarts the lease of a job, if it expires by time. Returns an event for the journal if the duration has changed. */
  extend(id: string, leaseMs: number): JobEvent | null {
    const entry = this.#byId.get(id)?.entry;
    if (entry === undefined) return null;
    const detail = entry.detail!;
    const [key, storedMs] = detail.holder!;
    if (storedMs === 0) return null;
    detail.holder = [key, leaseMs];
    this.start(entry);
    return leaseMs === storedMs ? null : { kind: 'claim', at: detail.startedAt!, leases: [entry], holder: detail.holder };
  }

  /** Call this when a delivery has finished. Returns true if another process held its lease. */
  remove(id: string): boolean {
    const tracked = this.#byId.size === 0 ? undefined : this.#byId.get(id);
    if (tracked === undefined) return false;
    this.#byId.delete(id);
    const entries = this.#byKey.get(tracked.key)!;
    entries.delete(tracked.entry);
    if (entries.size === 0) this.#byKey.delete(tracked.key);
    return true;
  }

  /** Returns the jobs that are still active from the claim with this key. */
  claimedWith(key: string): JobEntry[] {
    return [...(this.#byKey.get(key) ?? [])];
  }

  all(): StoredLease[] {
    return Array.from(this.#byId.values(), ({ entry: { id, epoch, detail } }) => ({ id, epoch, holder: detail!.holder! }));
  }

  /** Returns the leases that expired at least `forMs` ago. */
  expired(forMs = 0): Lease[] {
    const untilMs = this.#nowMs() - forMs;
    const leases: Lease[] = [];
    for (const { entry, expiresAtMs } of this.#byId.values()) if (expiresAtMs <= untilMs) leases.push({ id: entry.id, epoch: entry.epoch });
    return leases;
  }

  close(): void {
    this.#stopTimer?.();
    this.#stopTimer = null;
  }

  /** This clock stops while the tick is overdue. */
  #nowMs(): number {
    const monoMs = this.clock.monoMs();
    return (this.#stopTimer === null ? monoMs : Math.min(monoMs, this.#tickDueMs)) - this.#blockedMs;
  }

  #setTimer(): void {
    this.#tickDueMs = this.clock.monoMs() + TICK_MS;
    this.#stopTimer = this.clock.setTimer(TICK_MS, () => {
      this.#blockedMs += Math.max(0, this.clock.monoMs() - this.#tickDueMs);
      this.#stopTimer = null;
      for (const { expiresAtMs } of this.#byId.values()) {
        if (expiresAtMs === Infinity) continue;
        this.#setTimer();
        break;
      }
      // The process may also have been blocked before the tick was due, so a lease gets that much more time.
      this.onExpired(this.expired(TICK_MS));
    });
  }
}

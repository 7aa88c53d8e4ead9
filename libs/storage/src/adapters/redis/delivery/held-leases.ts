import type { Clock, JobRecord, Lease } from '../../../contract/index.js';

/** A job that Redis has assigned to this process. */
export type Claimed = Lease & Pick<JobRecord, 'startedAt'>;

interface HeldLease {
  readonly epoch: number;
  /** The job's queue, if the claim had a `maxActive`. */
  readonly limitedQueue: string | undefined;
  /** The storage keeps the lease at least until this time on the process's monotonic clock, unless the job is settled. */
  untilMs: number;
}

/** The lease duration to assume before the first claim. */
const DEFAULT_LEASE_MS = 10_000;
/** A lease is dropped after this many lease durations without an extension. Its job can still be running, for example after an outage. */
const FORGET_AFTER_LEASES = 2;

/** The leases that this process holds, and how far it has received the replies to its claims. */
export class HeldLeases {
  readonly #leases = new Map<string, HeldLease>();
  #longestMs = 0;
  /** The latest start time, on the Redis clock, of any job that a claim has returned, and the jobs with that start time. */
  #latest = { startedAt: -Infinity, ids: [] as string[] };

  constructor(private readonly clock: Clock) {}

  /** The longest lease duration that this process has requested. */
  get leaseMs(): number {
    return this.#longestMs || DEFAULT_LEASE_MS;
  }

  /** @param sentAtMs when the claim was sent. The storage's lease starts later, so it also expires later. */
  add(lease: Claimed, leaseMs: number, sentAtMs: number, limitedQueue?: string): void {
    this.#longestMs = Math.max(this.#longestMs, leaseMs);
    this.#leases.set(lease.id, { epoch: lease.epoch, limitedQueue, untilMs: sentAtMs + leaseMs });
    if (lease.startedAt! > this.#latest.startedAt) this.#latest = { startedAt: lease.startedAt!, ids: [] };
    if (lease.startedAt === this.#latest.startedAt) this.#latest.ids.push(lease.id);
  }

  /**
   * Returns true if no claim can have returned this job, because it started after all jobs that claims have returned. A lease that is not
   * held proves nothing: it may have been dropped, or a crash of Redis may have undone its settle.
   */
  wasNeverReceived({ id, startedAt }: Claimed): boolean {
    return startedAt! > this.#latest.startedAt || (startedAt === this.#latest.startedAt && !this.#latest.ids.includes(id));
  }

  has(lease: Lease): boolean {
    return this.#find(lease) !== undefined;
  }

  extended(lease: Lease, leaseMs: number, sentAtMs: number): void {
    const held = this.#find(lease);
    if (held !== undefined) held.untilMs = Math.max(held.untilMs, sentAtMs + leaseMs);
  }

  /** Returns the job's queue if the job was claimed with a `maxActive`. */
  ended(lease: Lease): string | undefined {
    const held = this.#find(lease);
    if (held !== undefined) this.#leases.delete(lease.id);
    return held?.limitedQueue;
  }

  /** Drops leases that were neither settled nor extended, so that those of lost workers do not pile up. */
  sweep(): void {
    const longAgoMs = this.clock.monoMs() - (FORGET_AFTER_LEASES - 1) * this.leaseMs;
    for (const [id, { untilMs }] of this.#leases) if (untilMs < longAgoMs) this.#leases.delete(id);
  }

  clear(): void {
    this.#leases.clear();
  }

  #find({ id, epoch }: Lease): HeldLease | undefined {
    const held = this.#leases.get(id);
    return held?.epoch === epoch ? held : undefined;
  }
}

import { LIMITS, systemClock, type ClaimRequest, type Clock, type JobRecord, type Lease } from '../contract/index.js';
import { realClock } from '../runtime/real-time.js';
import type { JobEntry, JobTable, Now } from '../job-table/index.js';
import { selectionOf } from '../long-poll/claim-lines.js';
import { AWAITED_BATCHES } from '../long-poll/promoter.js';
import type { Journal, WriteReceipt } from './journal.js';
import type { StoredLeases } from './stored-leases.js';

interface PendingClaimsOptions {
  readonly table: JobTable;
  readonly journal: Journal;
  readonly clock: Clock;
  readonly leases: StoredLeases;
  readonly now: () => Now;
  /** Runs the table's reconciler and appends its events. */
  readonly reconcile: () => void;
  /** Releases a job whose claim was aborted after it took the job. */
  readonly release: (lease: Lease) => void;
}

interface PendingClaim {
  readonly request: ClaimRequest;
  readonly selection: string;
  readonly end: (jobs: JobRecord[] | Promise<JobRecord[]>) => void;
}

/** The wall clock can jump, so jobs that are due at a timestamp are polled this often. */
const WALL_CLOCK_POLL_MS = 1000;

/**
 * Serves claims immediately, or when jobs become available. The claims of a queue are served in order of arrival. This class knows which
 * jobs are ready, so it is separate from `PendingClaims`, which only receives hints.
 */
export class LocalPendingClaims {
  readonly #queues = new Map<string, Set<PendingClaim>>();
  readonly #rates = new ClaimRates();
  #hasRestoredRates = false;
  #isWoken = false;
  /** True if a claim got nothing because of its `maxActive`. */
  #isAtMaxActive = false;
  #wakesAtMs = Infinity;
  #stopTimer = (): void => undefined;
  #stopPolling: (() => void) | null = null;
  #stopCatchingUp: (() => void) | null = null;

  constructor(private readonly options: PendingClaimsOptions) {}

  claim(request: ClaimRequest): Promise<JobRecord[]> {
    if (request.signal?.aborted) return Promise.resolve([]);
    if (!this.#hasRestoredRates) {
      // The log has been replayed by now, and no start has been counted yet.
      this.#rates.restore(this.options.table.jobs.all(), this.options.now());
      this.#hasRestoredRates = true;
    }
    const taken = this.#repeat(request) ?? this.#take(request);
    if (taken !== null) return taken;
    if (!request.waitMs) return Promise.resolve([]);
    const waiting = this.#wait(request, request.waitMs);
    this.wakeWhenDue();
    return waiting;
  }

  readyDueJobs(): void {
    if (this.options.journal.accepts('enqueue')) this.#catchUp(this.options.now());
  }

  /** Call this when jobs may be ready. Claims are served in a microtask, so that a claim sees a whole batch of new jobs. */
  wake(): void {
    if (this.#isWoken || this.#queues.size === 0) return;
    this.#isWoken = true;
    // `queueMicrotask` is avoided, because fake timers in tests would block it.
    void Promise.resolve().then(() => {
      this.#isWoken = false;
      this.#isAtMaxActive = false;
      for (const claims of [...this.#queues.values()]) this.#serve(claims);
      this.wakeWhenDue();
    });
  }

  /** Call this when a delivery has finished. */
  onSettled(): void {
    if (this.#isAtMaxActive) this.wake();
  }

  /** Removes the latest delivery of a job from the count of its queue's rate. */
  refund(entry: JobEntry): void {
    this.#rates.forget(entry);
  }

  /** Call this when a job was delayed. */
  wakeWhenDue(): void {
    const { table, journal, now } = this.options;
    if (this.#queues.size === 0 || !journal.accepts('enqueue')) return;
    const { duration, instant } = table.untilDue(now());
    this.#wakeIn(Math.min(duration, instant === Infinity ? Infinity : Math.min(instant, WALL_CLOCK_POLL_MS)));
  }

  /** Resolves all waiting claims with no jobs. */
  close(): void {
    this.#stopCatchingUp?.();
    this.#stopPolling?.();
    this.#stopTimer();
    for (const claims of this.#queues.values()) for (const claim of claims) claim.end([]);
  }

  /** Returns the jobs that an earlier claim with the same key still holds, or null if there are none. */
  #repeat({ holder }: ClaimRequest): Promise<JobRecord[]> | null {
    if (holder === undefined) return null;
    const { table, leases, journal } = this.options;
    const entries = leases.claimedWith(holder[0]);
    if (entries.length === 0) return null;
    for (const entry of entries) leases.start(entry);
    const jobs = entries.map((entry) => entry.toRecord());
    // The earlier claim may still be waiting for its write, and releases its jobs if it is aborted until then.
    return (journal.flushed() ?? Promise.resolve()).then(() => jobs.filter((job) => table.leaseState(job) !== 'lost'));
  }

  /** Returns null if there is currently nothing for this claim. */
  #take(request: ClaimRequest): Promise<JobRecord[]> | null {
    const { table, journal } = this.options;
    // No job is started on a full disk.
    if (!journal.accepts('enqueue')) return null;
    const now = this.options.now();
    if (request.waitMs) this.#catchUp(now);
    else this.#promote(now);
    const pausedMs = table.jobs.pauses.restMs(request.queue, now);
    if (pausedMs > 0) {
      this.#wakeIn(pausedMs);
      return null;
    }
    const room = request.maxActive === undefined ? request.limit : request.maxActive - table.activeIn(request.queue);
    if (room <= 0) {
      this.#isAtMaxActive = true;
      return null;
    }
    const most = Math.min(room, this.#rates.most(request, now.mono));
    if (most === 0) {
      this.#wakeIn(this.#rates.untilRoom(request, now.mono));
      return null;
    }
    const claimed = table.claim(request.queue, most, now, request.types && new Set(request.types), request);
    if (claimed === null) return null;
    if (request.holder !== undefined) for (const entry of claimed.leases) this.options.leases.start(entry);
    this.#rates.record(request, claimed.leases, now.mono);
    const jobs = claimed.leases.map((entry) => entry.toRecord());
    return this.#deliver(jobs, journal.append(claimed), request.signal);
  }

  #promote(now: Now): void {
    const promoted = this.options.table.promote(now);
    if (promoted !== null) {
      this.options.journal.append(promoted);
      // The promoted jobs may belong to other queues, and more jobs may be due.
      this.wake();
    }
    this.options.reconcile();
  }

  /** Promotes all due jobs. If there are very many, it continues in later turns of the event loop, and claims no longer wait for it. */
  #catchUp(now: Now): void {
    const { table, clock } = this.options;
    for (let batch = 0; batch < AWAITED_BATCHES; batch++) {
      this.#promote(now);
      const { duration, instant } = table.untilDue(now);
      if (Math.min(duration, instant) > 0 || this.#stopCatchingUp !== null) return;
    }
    this.#stopCatchingUp = clock.setTimer(1, () => {
      this.#stopCatchingUp = null;
      this.readyDueJobs();
    });
  }

  /** Resolves once the claim is written, so that a delivery is counted even if the job kills the process. */
  async #deliver(jobs: JobRecord[], receipt: WriteReceipt, signal: AbortSignal | undefined): Promise<JobRecord[]> {
    await receipt.written();
    if (!signal?.aborted) return jobs;
    for (const job of jobs) this.options.release(job);
    return [];
  }

  /** Resolves when jobs are available, the time runs out, or the signal is aborted. */
  #wait(request: ClaimRequest, waitMs: number): Promise<JobRecord[]> {
    const { clock } = this.options;
    const { queue, signal } = request;
    const claims = this.#queues.getOrInsertComputed(queue, () => new Set());
    return new Promise((resolve) => {
      const deadlineMs = clock.monoMs() + waitMs;
      let stopTimer = (): void => undefined;
      const endEmpty = (): void => claim.end([]);
      const claim: PendingClaim = {
        request,
        selection: selectionOf(request),
        end: (jobs) => {
          stopTimer();
          signal?.removeEventListener('abort', endEmpty);
          claims.delete(claim);
          if (claims.size === 0) this.#queues.delete(queue);
          resolve(jobs);
        },
      };
      claims.add(claim);
      // Node's timers are limited to 24 days, so a longer wait sets the timer again.
      const checkDeadline = (): void => {
        const restMs = deadlineMs - clock.monoMs();
        if (restMs > 0) stopTimer = clock.setTimer(restMs, checkDeadline);
        else endEmpty();
      };
      checkDeadline();
      signal?.addEventListener('abort', endEmpty, { once: true });
    });
  }

  /** Serves the claims of a queue in order. If a claim gets nothing, later claims with the same selection are skipped. */
  #serve(claims: ReadonlySet<PendingClaim>): void {
    const exhausted = new Set<string>();
    for (const { request, selection, end } of claims) {
      if (exhausted.has(selection)) continue;
      const { types, rate, maxActive } = request;
      const jobs = this.#take(request);
      if (jobs !== null) end(jobs);
      else if (types === undefined && rate === undefined && maxActive === undefined) return;
      else exhausted.add(selection);
    }
  }

  /** Timers stop while the machine is suspended. This polls in real time, so that fake timers can skip days without firing it. */
  #pollForSuspension(): void {
    if (this.options.clock !== systemClock && this.options.clock !== realClock) return;
    this.#stopPolling ??= realClock.setTimer(WALL_CLOCK_POLL_MS, () => {
      this.#stopPolling = null;
      this.wake();
    });
  }

  /** One timer covers the next due job, the next opening in a rate limit and the end of a pause. It may fire early, and `wake` then sets it again. */
  #wakeIn(ms: number): void {
    if (ms > WALL_CLOCK_POLL_MS && ms !== Infinity) this.#pollForSuspension();
    const atMs = this.options.clock.monoMs() + Math.max(0, ms);
    if (atMs >= this.#wakesAtMs) return;
    this.#stopTimer();
    this.#wakesAtMs = atMs;
    this.#stopTimer = this.options.clock.setTimer(ms, () => {
      this.#wakesAtMs = Infinity;
      this.wake();
    });
  }
}

/** Counts recent deliveries of rate-limited queues. */
class ClaimRates {
  /** The monotonic times of each queue's recent deliveries, ascending. Enough are kept for the largest possible rate limit. */
  readonly #deliveries = new Map<string, number[]>();
  readonly #deliveredAtMs = new WeakMap<JobEntry, number>();

  /** Counts the latest start of each stored job, by the wall clock, because the monotonic clock stops while the storage is closed. */
  restore(jobs: readonly JobEntry[], now: Now): void {
    for (const { queue, detail } of jobs) {
      const ageMs = now.wall - (detail?.startedAt ?? -Infinity);
      if (ageMs >= LIMITS.ratePerMs) continue;
      const times = this.#deliveries.get(queue) ?? [];
      // If the wall clock has been set back, the queue must not wait for more than one period.
      times.push(now.mono - Math.max(0, ageMs));
      this.#deliveries.set(queue, times);
    }
    for (const [queue, times] of this.#deliveries) this.#deliveries.set(queue, times.sort((a, b) => a - b).slice(-LIMITS.rateJobs));
  }

  /** Returns how many jobs a claim may take now. */
  most({ queue, limit, rate }: ClaimRequest, nowMs: number): number {
    if (rate === undefined) return limit;
    const times = this.#deliveries.get(queue) ?? [];
    const inWindow = times.length - countUntil(nowMs - rate.perMs, times);
    return Math.min(limit, Math.max(0, rate.jobs - inWindow));
  }

  /** Returns the ms until a claim that has reached its rate limit may take a job. */
  untilRoom({ queue, rate }: ClaimRequest, nowMs: number): number {
    return this.#deliveries.get(queue)!.at(-rate!.jobs)! + rate!.perMs - nowMs;
  }

  record({ queue, rate }: ClaimRequest, jobs: readonly JobEntry[], nowMs: number): void {
    if (rate === undefined) return;
    const times = this.#deliveries.get(queue) ?? [];
    for (const job of jobs) {
      times.push(nowMs);
      this.#deliveredAtMs.set(job, nowMs);
    }
    times.splice(0, Math.max(times.length - LIMITS.rateJobs, countUntil(nowMs - LIMITS.ratePerMs, times)));
    this.#deliveries.set(queue, times);
  }

  forget(job: JobEntry): void {
    const times = this.#deliveries.get(job.queue) ?? [];
    const index = times.lastIndexOf(this.#deliveredAtMs.get(job) ?? Infinity);
    if (index >= 0) times.splice(index, 1);
  }
}

/** Counts the ascending `times` that are not later than `ms`. */
function countUntil(ms: number, times: readonly number[]): number {
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (times[middle]! <= ms) low = middle + 1;
    else high = middle;
  }
  return low;
}

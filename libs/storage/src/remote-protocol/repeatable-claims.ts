import { systemClock, type ClaimRequest, type Clock, type JobRecord, type Lease, type StorageAdapter } from '../contract/index.js';
import { claimForWorker } from './claim-for-worker.js';

interface Attempt {
  readonly stop: AbortController;
  readonly jobs: Promise<JobRecord[]>;
}

/** How long a claim is remembered for a storage that does not store its key. */
const REMEMBER_MS = 60_000;
const MAX_REMEMBERED = 100_000;

/**
 * Claims jobs on behalf of other processes, on any storage. A claim that is repeated with the same `holder` key returns the jobs of the first
 * claim that are still held, and restarts their leases. If none is held, it is a new claim.
 *
 * A storage with the `storedLeases` capability keeps the key across restarts. For other storages, this object remembers it for a minute.
 */
export class RepeatableClaims {
  readonly #inFlight = new Map<string, Attempt>();
  readonly #remembered = new Map<string, { readonly leases: readonly Lease[]; readonly untilMs: number }>();

  constructor(
    private readonly storage: StorageAdapter,
    private readonly clock: Clock = systemClock,
  ) {}

  /** Works like `StorageAdapter.claim`. If an earlier claim with the same key is still waiting, that claim resolves with no jobs. */
  async claim(request: ClaimRequest & Required<Pick<ClaimRequest, 'holder'>>): Promise<JobRecord[]> {
    const [key] = request.holder;
    const stop = new AbortController();
    const abort = (): void => stop.abort();
    if (request.signal?.aborted) abort();
    request.signal?.addEventListener('abort', abort);
    const attempt = { stop, jobs: this.#claimAfter(this.#inFlight.get(key), key, { ...request, signal: stop.signal }) };
    this.#inFlight.set(key, attempt);
    try {
      return await attempt.jobs;
    } finally {
      request.signal?.removeEventListener('abort', abort);
      if (this.#inFlight.get(key) === attempt) this.#inFlight.delete(key);
    }
  }

  async #claimAfter(earlier: Attempt | undefined, key: string, request: ClaimRequest): Promise<JobRecord[]> {
    if (earlier !== undefined) {
      earlier.stop.abort();
      await earlier.jobs.catch(() => undefined);
    }
    if (this.storage.capabilities.storedLeases) return claimForWorker(this.storage, request, this.clock);
    const leases = this.#remembered.get(key)?.leases;
    const held = leases === undefined ? [] : await this.#stillHeld(leases, request.leaseMs);
    const jobs = held.length > 0 ? held : await claimForWorker(this.storage, request, this.clock);
    if (jobs.length > 0) this.#remember(key, jobs);
    return jobs;
  }

  async #stillHeld(leases: readonly Lease[], leaseMs: number): Promise<JobRecord[]> {
    const requests = leases.map((lease) => ({ lease }));
    await this.storage.extend(requests, leaseMs);
    const jobs = await Promise.all(leases.map(({ id }) => this.storage.get(id)));
    return jobs.filter((job, i): job is JobRecord => job?.state === 'active' && job.epoch === leases[i]!.epoch);
  }

  #remember(key: string, jobs: readonly Lease[]): void {
    const nowMs = this.clock.monoMs();
    this.#remembered.delete(key);
    for (const [oldKey, { untilMs }] of this.#remembered) {
      if (untilMs > nowMs && this.#remembered.size < MAX_REMEMBERED) break;
      this.#remembered.delete(oldKey);
    }
    this.#remembered.set(key, { leases: jobs.map(({ id, epoch }) => ({ id, epoch })), untilMs: nowMs + REMEMBER_MS });
  }
}

import { LIMITS, type PrunePolicy, type StorageAdapter } from '@orchd/storage/core';
import { nextTurn } from '../real-timers.js';
import { PeriodicService, type PeriodicSettings } from '../time/periodic-service.js';

const INTERVAL_MS = 2000;
/** The interval on a shared storage while this process finishes no jobs and finds none to delete. */
const IDLE_INTERVAL_MS = 30_000;

/** Deletes expired finished jobs in batches, and yields to the event loop between batches. */
export class Pruner extends PeriodicService {
  protected readonly name = 'pruner';
  protected override readonly jitter = 0.5;
  /** Ticks before this time do nothing. */
  #idleUntilMs = 0;
  #unsubscribe: (() => void) | null = null;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
    private readonly readPolicy: () => Promise<PrunePolicy>,
  ) {
    super(settings);
  }

  override start(): void {
    if (this.storage.capabilities.shared) this.#unsubscribe ??= this.storage.subscribe(() => (this.#idleUntilMs = 0));
    super.start();
  }

  override stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#unsubscribe = null;
    return super.stop();
  }

  protected intervalMs(): number {
    return INTERVAL_MS;
  }

  protected async tick(signal: AbortSignal): Promise<void> {
    if (this.clock.monoMs() < this.#idleUntilMs) return;
    const policy = await this.readPolicy();
    const rules = [policy, ...Object.values(policy.queues ?? {})];
    const ageLimitsMs = rules.flatMap(({ keepFinishedMs, keepDeadMs }) => [keepFinishedMs, keepDeadMs]).filter((ms) => ms > 0);
    // This is set before the call, so that a job that finishes during the call resets it.
    if (this.#unsubscribe) this.#idleUntilMs = this.clock.monoMs() + Math.min(IDLE_INTERVAL_MS, ...ageLimitsMs);
    while (!signal.aborted) {
      const deleted = await this.storage.prune(policy);
      if (deleted > 0) this.#idleUntilMs = 0;
      if (deleted < LIMITS.prune) return;
      await nextTurn();
    }
  }
}

import type { StorageAdapter } from '@orchd/storage';
import { PeriodicService, type PeriodicSettings } from './periodic-service.js';

const INTERVAL_MS = 500;
const STEP = 100;

/**
 * Requeues the jobs of dead processes on a shared storage. A process that was suspended renews its own leases first. Otherwise it would
 * reap jobs that its own workers are about to finish (R8).
 */
export class Reaper extends PeriodicService {
  protected readonly name = 'reaper';
  #wasLate = false;
  protected override readonly jitter = 0.2;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
    private readonly extendOwn: () => Promise<boolean>,
    private readonly reaped: (jobs: number) => void,
  ) {
    super(settings);
  }

  protected intervalMs(): number {
    return INTERVAL_MS;
  }

  protected async tick(signal: AbortSignal, lateMs: number): Promise<void> {
    this.#wasLate ||= lateMs >= INTERVAL_MS;
    if (this.#wasLate && !(await this.extendOwn())) return;
    this.#wasLate = false;
    while (!signal.aborted) {
      const jobs = await this.storage.reap(STEP);
      if (jobs > 0) this.reaped(jobs);
      if (jobs < STEP) return;
    }
  }
}

import { waitAtMost } from '@orchd/storage/internal';
import type { StorageAdapter } from '@orchd/storage/core';
import { stoppedRunValue, type StoppedRun } from '../../workflow/saved/stopped-runs.js';
import type { Delivery } from '../delivery.js';
import { POLICY } from '../policy.js';
import type { PoolSettings } from '../pool-options.js';
import type { PendingSettles } from './pending-settles.js';

/** Saves what a stopped run leaves behind. Every write carries the run's lease, so the storage rejects it once the job has moved on. */
export class StopWriter {
  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly pending: PendingSettles,
  ) {}

  /** Lets the steps and cursors that the storage has not confirmed wait for it, as a result does. */
  keepFinishedSteps({ job, steps }: Delivery): void {
    for (const { key, send } of steps?.saving ?? []) if (/^(step|cursor)/.test(key)) this.pending.addBarrier({ job, send });
  }

  /** Call this before the release, which ends the lease. The release matters more than the record, so it waits only briefly. */
  recordShutdown(delivery: Delivery): void {
    const save = this.#recorder(delivery, 'shutdown');
    if (save)
      this.pending.addBarrier({ job: delivery.job, send: () => waitAtMost(POLICY.settle.recordStopMs, save(), this.settings.clock) });
  }

  /** Does nothing if the lease was lost for another reason. */
  recordOutage(delivery: Delivery): void {
    const save = delivery.lease.isInDoubt && !delivery.lease.wasBlocked && this.#recorder(delivery, 'outage');
    if (save) this.pending.tryInBackground(save);
  }

  #recorder({ job, isUncalled, cancelRequested, claimedAtMs }: Delivery, cause: StoppedRun['cause']): (() => Promise<void>) | null {
    // A storage without notes keeps no times for the timeline.
    if (isUncalled || cancelRequested || !this.storage.capabilities.savedNotes) return null;
    const { clock, owner } = this.settings;
    const { key, text } = stoppedRunValue(job, cause, clock.monoMs() - claimedAtMs, owner);
    return () => this.storage.save(job, key, text);
  }
}

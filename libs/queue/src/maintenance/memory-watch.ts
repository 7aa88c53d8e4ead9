import type { StorageAdapter } from '@orchd/storage/core';
import { isFilling, memoryWarning } from '@orchd/storage/internal';
import { PeriodicService, type PeriodicSettings } from '../time/periodic-service.js';

const INTERVAL_MS = 10_000;
const WARN_EVERY_MS = 3_600_000;

/** Warns while the storage is filling up, and when it deletes finished jobs to make room. It calls the storage only for a warning. */
export class MemoryWatch extends PeriodicService {
  protected readonly name = 'memory watch';
  readonly #quietUntilMs = { filling: -Infinity, deleting: -Infinity };
  #reportedDeletions = 0;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
  ) {
    super(settings);
  }

  protected intervalMs(): number {
    return INTERVAL_MS;
  }

  protected async tick(): Promise<void> {
    const health = this.storage.health();
    const { figures } = health;
    const { deletedEarly = 0 } = figures;
    const nowMs = this.clock.monoMs();
    // The count starts again when another process takes over a shared directory, so it can also fall.
    if (deletedEarly > 0 && deletedEarly !== this.#reportedDeletions && nowMs >= this.#quietUntilMs.deleting) {
      this.#reportedDeletions = deletedEarly;
      this.#quietUntilMs.deleting = nowMs + WARN_EVERY_MS;
      this.log.warn(
        `The storage has reached its memory limit, and deletes done and cancelled jobs early (${deletedEarly} so far). Their dedupe keys ` +
          "no longer apply, so a repeated request runs again. Delete any dead jobs, or raise Node's --max-old-space-size.",
      );
    }
    if (isFilling(figures) && nowMs >= this.#quietUntilMs.filling) {
      this.log.warn(memoryWarning(health, await this.storage.counts()));
      this.#quietUntilMs.filling = nowMs + WARN_EVERY_MS;
    }
  }
}

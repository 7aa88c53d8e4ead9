import { Injectable } from '@nestjs/common';
import { HealthIndicatorService, type HealthIndicatorResult } from '@nestjs/terminus';
import { StorageAdapter, type StorageHealth } from '@orchd/storage';

/** Reports up while the storage accepts jobs. It reads the adapter's in-memory status, so it never waits for the backend. */
@Injectable()
export class StorageHealthIndicator {
  constructor(
    private readonly storage: StorageAdapter,
    private readonly indicators: HealthIndicatorService,
  ) {}

  /** Returns the result under `key`, which defaults to `storage`. It does not throw. */
  check<const Key extends string = 'storage'>(key: Key = 'storage' as Key): HealthIndicatorResult<Key> {
    const indicator = this.indicators.check<Key>(key);
    const { kind, durability, shared } = this.storage.capabilities;
    // Probes need no token, and the error of a database driver may contain the server's address or a user name.
    const publicMessage = (reason: string): string => (shared ? `the ${kind} storage is not writable; see the log for the reason` : reason);
    let health: StorageHealth;
    try {
      health = this.storage.health();
    } catch (error) {
      return indicator.down({ kind, message: publicMessage(error instanceof Error ? error.message : String(error)) });
    }
    const { state, writable, reason, replay } = health;
    if (writable) return indicator.up({ kind, durability, state });
    return indicator.down({ kind, durability, state, message: publicMessage(reason ?? 'not writable'), ...(replay && { replay }) });
  }
}

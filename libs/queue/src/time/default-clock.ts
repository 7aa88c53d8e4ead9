import { realClock, systemClock, type Clock, type StorageAdapter } from '@orchd/storage/core';

/**
 * Returns the clock for working with a storage. A storage in this process follows a test's fake timers. The leases and polls of a shared one
 * run in real time, so fake timers must not stop them.
 */
export function defaultClock(storage: StorageAdapter): Clock {
  return storage.capabilities.shared ? realClock : systemClock;
}

/** Returns false for a clock that a test has supplied. */
export function isBuiltInClock(clock: Clock): boolean {
  return clock === realClock || clock === systemClock;
}

import type { Backlog, StorageAdapter } from '@orchd/storage/core';

const firstSeen = new WeakMap<StorageAdapter, ReadonlyMap<string, number>>();

/**
 * Corrects the times of a storage's whole backlog. A job that "run now" has made ready keeps its future `runAt`, so it would never seem to
 * wait. Its wait is counted from when this process first saw it.
 */
export function withReadyTimes(storage: StorageAdapter, backlogs: readonly Backlog[], now = Date.now()): Backlog[] {
  const [before, early] = [firstSeen.get(storage), new Map<string, number>()];
  firstSeen.set(storage, early);
  return backlogs.map((backlog) => {
    const key = `${backlog.queue} ${backlog.type} ${backlog.oldestAt}`;
    const seenAt = before?.get(key) ?? now;
    if (backlog.oldestAt <= seenAt) return backlog;
    early.set(key, seenAt);
    return { ...backlog, oldestAt: seenAt };
  });
}

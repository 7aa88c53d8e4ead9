import type { Backlog, JobCounts, QueueCounts, RecentCounts, StorageAdapter } from '@orchd/storage/core';
import { withReadyTimes } from '../queues/ready-since.js';

/** The counts that monitoring reads. They come from the storage's cache if it is at most `maxAgeMs` old, and are otherwise read on demand. */
export class Snapshot {
  readonly cached: Promise<RecentCounts | null>;

  constructor(
    private readonly storage: StorageAdapter,
    maxAgeMs = Infinity,
  ) {
    const reading = maxAgeMs > 0 ? storage.recentCounts() : Promise.resolve(null);
    this.cached = reading.then((recent) => (recent && recent.ageMs <= maxAgeMs ? recent : null));
  }

  /** Resolves with null while the first count is still running. The other parts are then lower bounds. */
  counts(): Promise<JobCounts | null> {
    return this.cached.then((cached) => (cached ? cached.counts : this.storage.counts()));
  }

  async queues(): Promise<QueueCounts[]> {
    return (await this.cached)?.queues ?? this.storage.queues();
  }

  async backlog(): Promise<Backlog[]> {
    return withReadyTimes(this.storage, (await this.cached)?.backlog ?? (await this.storage.backlog({ sample: true })));
  }
}

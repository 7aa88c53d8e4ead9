import type { GroupList, GroupOverride, GroupQuery, PauseOptions, StorageAdapter } from '@orchd/storage/core';
import { checkOptionNames } from '@orchd/storage/internal';
import { checkOverride, searchedKey } from '../job/composition.js';
import { rejectTimestamp } from '../mistakes/timestamps.js';
import type { RequestKey } from '../job/request-keys.js';

/** The workers of this process, which have jobs and rates of their own that a change must reach. */
interface LocalWorkers {
  releasePrefetched(queue: string, groupKey?: string): void;
  resetRate(queue: string, groupKey: string): void;
}

/** Implements the methods of `QueueService` that pause, resume and limit queues and groups. */
export class QueueControls {
  constructor(
    private readonly storage: StorageAdapter,
    private readonly pool: LocalWorkers | null,
  ) {}

  async pause(queue: string, options?: PauseOptions): Promise<void> {
    checkOptionNames('pause', options, ['forMs']);
    rejectTimestamp('forMs', options?.forMs);
    await this.storage.pause(queue, { forMs: options?.forMs });
    this.pool?.releasePrefetched(queue);
  }

  resume(queue: string): Promise<void> {
    return this.storage.resume(queue);
  }

  async groups(queue: string, query: Omit<GroupQuery, 'key'> & { readonly key?: RequestKey }): Promise<GroupList> {
    checkOptionNames('groups', query, ['limit', 'key', 'pausedFirst']);
    const { key } = query;
    return this.storage.groups(queue, { ...query, key: key === undefined ? key : searchedKey('key', key) });
  }

  async pauseGroup(queue: string, key: RequestKey, options: PauseOptions): Promise<void> {
    const groupKey = searchedKey('key', key);
    checkOptionNames('pauseGroup', options, ['forMs']);
    rejectTimestamp('forMs', options.forMs);
    await this.storage.pauseGroup(queue, groupKey, { forMs: options.forMs });
    this.pool?.releasePrefetched(queue, groupKey);
  }

  async resumeGroup(queue: string, key: RequestKey): Promise<void> {
    const groupKey = searchedKey('key', key);
    this.pool?.resetRate(queue, groupKey);
    return this.storage.resumeGroup(queue, groupKey);
  }

  async overrideGroup(queue: string, key: RequestKey, override: GroupOverride | null): Promise<void> {
    const groupKey = searchedKey('key', key);
    if (override !== null) checkOverride(groupKey, override);
    this.pool?.resetRate(queue, groupKey);
    return this.storage.overrideGroup(queue, groupKey, override);
  }
}

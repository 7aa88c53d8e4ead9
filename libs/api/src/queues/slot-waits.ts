import { Injectable } from '@nestjs/common';
import { LIMITS, StorageAdapter } from '@orchd/storage/core';
import { CostlyAnswer } from '../monitoring/costly-answer.js';
import type { Snapshot } from '../monitoring/snapshot.js';
import { mostParked } from '../problems/index.js';
import { listQueues } from './queue-list.js';
import type { QueueDto } from './queue.dto.js';

const MAX_QUEUES = 20;
const PAGE = 200;
/** So few jobs are found faster through their groups than among all delayed jobs. */
const FEW_JOBS = 1000;
/** How long the search in one queue may take. */
const PATIENCE_MS = 100;

/**
 * Estimates how long jobs have been waiting for a slot in their group. Storages count these jobs but do not index them by age, so the estimate
 * comes from the first page of delayed jobs that contains one. Generated ids rise with time, so that page usually holds the oldest.
 */
@Injectable()
export class SlotWaits {
  readonly #oldest = new CostlyAnswer(this.#sample.bind(this));

  constructor(private readonly storage: StorageAdapter) {}

  async queues(snapshot: Snapshot): Promise<QueueDto[]> {
    const queues = await listQueues(snapshot);
    if (!queues.some((queue) => queue.waiting_for_slot)) return queues;
    const oldest = await this.#oldest.get(undefined, queues);
    return queues.map((queue) => {
      const at = queue.waiting_for_slot ? oldest.get(queue.queue) : undefined;
      return at === undefined ? queue : { ...queue, oldest_slot_wait_at: at };
    });
  }

  async #sample(queues: readonly QueueDto[]): Promise<ReadonlyMap<string, number | undefined>> {
    const longest = mostParked(queues, MAX_QUEUES);
    return new Map(await Promise.all(longest.map(async (counts) => [counts.queue, await this.#oldestIn(counts)] as const)));
  }

  async #oldestIn({ queue, waiting_for_slot: jobs = 0 }: QueueDto): Promise<number | undefined> {
    if (jobs <= FEW_JOBS && this.storage.capabilities.groupHolds) {
      const { groups } = await this.storage.groups(queue, { limit: LIMITS.groups });
      return earliest(groups.flatMap(({ oldestAt }) => oldestAt ?? []));
    }
    const startMs = performance.now();
    let cursor: string | undefined;
    do {
      const page = await this.storage.list({ state: 'delayed', queue, cursor, limit: PAGE, brief: true, patienceMs: PATIENCE_MS });
      const dueTimes = page.jobs.filter(({ waitsFor }) => waitsFor === 'group').map(({ runAt }) => runAt);
      if (dueTimes.length > 0) return earliest(dueTimes);
      cursor = page.nextCursor ?? undefined;
    } while (cursor !== undefined && performance.now() - startMs < PATIENCE_MS);
    return undefined;
  }
}

/** The time is capped at now, because a job may have been run ahead of time. */
function earliest(dueTimes: readonly number[]): number | undefined {
  return dueTimes.length === 0 ? undefined : Math.min(...dueTimes, Date.now());
}

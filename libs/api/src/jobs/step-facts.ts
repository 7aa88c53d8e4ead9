import type { BulkAction } from '@orchd/queue';
import { causeOf } from '@orchd/queue/internal';
import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { addBlanks } from '../display/index.js';
import { orElse } from '../http/or-else.js';
import { blanksOf } from '../monitoring/error-blanks.js';
import type { BulkStepDto } from './job.dto.js';

/** How long the response to an action waits to learn whether a queue is paused. */
const PATIENCE_MS = 2000;

/** Collects what an operator needs to know about the jobs of one step of a bulk action. It keeps none of the jobs. */
export class StepFacts {
  #running = 0;
  #blanks: BulkStepDto['blanks'];
  readonly #queues = new Set<string>();

  /** @param countsValues requires that all jobs have the same cause */
  constructor(
    private readonly action: BulkAction,
    private readonly countsValues: boolean,
  ) {}

  add(jobs: readonly JobRecord[]): void {
    for (const { state, queue } of jobs) {
      if (state === 'active') this.#running++;
      if (this.action === 'retry' || this.action === 'run') this.#queues.add(queue);
    }
    if (this.countsValues && jobs.length > 0) this.#blanks = addBlanks(this.#blanks, blanksOf(jobs.map((job) => causeOf(job)!)));
  }

  async toDto(storage: StorageAdapter): Promise<Pick<BulkStepDto, 'running' | 'paused_queues' | 'blanks'>> {
    const paused = await pausedAmong(storage, [...this.#queues]);
    return { running: this.#running || undefined, paused_queues: paused.length > 0 ? paused : undefined, blanks: this.#blanks };
  }
}

/** Never rejects, because the action that it describes may already have succeeded. */
export async function pausedAmong(storage: StorageAdapter, queues: readonly string[]): Promise<string[]> {
  const arePaused = await orElse(Promise.all(queues.map(async (queue) => storage.isPaused(queue))), [], PATIENCE_MS);
  return queues.filter((_, i) => arePaused[i]);
}

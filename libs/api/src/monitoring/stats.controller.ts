import { Get, Req } from '@nestjs/common';
import { QueueService, type UnservedJobs } from '@orchd/queue';
import { RemoteWorkers } from '@orchd/queue/internal';
import { StorageAdapter } from '@orchd/storage/core';
import { isFilling, memoryWarning } from '@orchd/storage/internal';
import { ApiController } from '../http/api-controller.js';
import { Snapshot } from './snapshot.js';
import { maxStaleMs, NoStore } from './stale-counts.js';
import type { StatsDto, UnservedJobsDto } from './stats.dto.js';
import type { HttpRequest } from '../http/http-message.js';
import { Operation } from '../http/operation.js';
import { WaitReasons } from '../jobs/wait-reasons.js';

const MS_PER_S = 1000;

@ApiController('stats', { tag: 'Stats' })
export class StatsController {
  constructor(
    private readonly queue: QueueService,
    private readonly storage: StorageAdapter,
    private readonly waits: WaitReasons,
    private readonly remote: RemoteWorkers,
  ) {}

  /**
   * Get job counts and process statistics. The request never waits for the disk. On PostgreSQL, the counts are cached from 250,000 jobs, or from
   * 10,000 jobs if the request has `Cache-Control: max-stale`.
   */
  @Get()
  @Operation({ id: 'getStats', scope: 'read', responses: { 200: 'The statistics.' } })
  @NoStore()
  async get(@Req() http: HttpRequest): Promise<StatsDto> {
    await this.queue.queueParts.backlogRefresh.run();
    const maxAgeMs = maxStaleMs(http);
    const recent = await new Snapshot(this.storage, maxAgeMs).cached;
    const [stats, unserved] = await Promise.all([
      recent?.counts ? { ...this.queue.processStats(), counts: recent.counts } : this.queue.stats(),
      this.waits.unserved({ sample: maxAgeMs > 0 }),
    ]);
    const { counts, workers, submitted, retried, requeued, staleRejected } = this.remote.addTo(stats);
    const { ready, delayed, active, done, dead, cancelled } = counts;
    const queues = delayed === 0 || !this.storage.capabilities.groups ? [] : recent?.counts ? recent.queues : await this.queue.queues();
    const parked = queues.reduce((sum, { waitingForSlot = 0 }) => sum + waitingForSlot, 0);
    const { configured, healthy, busy, replaced, zombies, longestRunMs } = workers;
    const { kind, durability } = this.storage.capabilities;
    const { writable, figures, evictionPolicy } = this.storage.health();
    return {
      jobs: ready + delayed + active + done + dead + cancelled,
      ready,
      delayed,
      ...(parked > 0 && { waiting_for_slot: parked }),
      active,
      done,
      dead,
      cancelled,
      ...(recent?.ageMs && { counts_age_ms: recent.ageMs }),
      submitted,
      retried,
      requeued,
      stale_rejected: staleRejected,
      workers: { configured, healthy, busy, replaced, zombies, longest_run_ms: Math.round(longestRunMs) },
      unserved: unserved.map(toUnservedDto),
      storage: {
        kind,
        durability,
        writable,
        segments: figures.segments,
        bytes: figures.bytes,
        live_bytes: figures.liveBytes,
        live_ratio: figures.liveRatio,
        last_fsync_ms: figures.lastFsyncMs,
        fsync_p50_ms: figures.fsyncP50Ms,
        fsync_p99_ms: figures.fsyncP99Ms,
        disk_free_bytes: figures.diskFreeBytes,
        memory_used_ratio: figures.memoryUsedRatio,
        memory_warning: isFilling(figures) ? memoryWarning({ figures, evictionPolicy }, counts) : undefined,
      },
      uptime_s: Math.round(process.uptime() * MS_PER_S) / MS_PER_S,
    };
  }
}

function toUnservedDto({ queue, type, ready, hasMore, oldestAt, reason, message }: UnservedJobs & { message?: string }): UnservedJobsDto {
  return { queue, type, jobs: ready, has_more: hasMore, oldest_s: Math.max(0, Date.now() - oldestAt) / 1000, reason, message };
}

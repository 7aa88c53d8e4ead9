import type { Clock } from '../../../../runtime/clock.js';
import { BatchKind } from '../segments/batch-codec.js';
import type { GroupCommit } from './group-commit.js';
import type { SegmentAllocator } from '../segments/segment-allocator.js';
import type { BatchQueue } from './batch-queue.js';

const IDLE_MS = 100;
const INTERVAL_SYNC_MS = 50;
const FOLDER_CHECK_MS = 1000;

export interface LogTimersParts {
  clock: Clock;
  fsync: 'always' | 'interval' | 'never';
  queue: BatchQueue;
  allocator: SegmentAllocator;
  commit: GroupCommit;
  /** Makes the log fail if another process has taken over or the directory is gone. */
  watchFolder(): Promise<void>;
}

/** The background work of a log: writing a sync point when idle, syncing in `interval` mode, and checking that it still owns its directory. */
export class LogTimers {
  readonly #timers = new Map<'idle' | 'sync' | 'folder', () => void>();
  #lastAppendMs = 0;
  #stopped = false;

  constructor(private readonly parts: LogTimersParts) {}

  start(): void {
    this.#setTimer('folder', FOLDER_CHECK_MS, () => {
      void this.parts.watchFolder().then(() => this.start());
    });
  }

  stop(): void {
    this.#stopped = true;
    for (const cancel of this.#timers.values()) cancel();
    this.#timers.clear();
  }

  appended(): void {
    this.#lastAppendMs = this.parts.clock.monoMs();
  }

  flushed(): void {
    const { commit, fsync } = this.parts;
    if (fsync === 'interval' && !commit.allSynced) this.#setTimer('sync', INTERVAL_SYNC_MS, () => commit.askForSync());
    if (fsync !== 'never' && !commit.endsWithSyncPoint) this.#setTimer('idle', IDLE_MS, () => this.#whenIdle());
  }

  /**
   * Writes a sync point only if the log is idle and the sync point fits. A sync point is not worth a new segment, and must never block
   * other batches.
   */
  writeSyncPoint(): void {
    const { commit, queue, allocator } = this.parts;
    if (!commit.isResting || commit.endsWithSyncPoint || queue.first !== undefined || !allocator.fitsSyncPoint()) return;
    void queue.appendOwn(BatchKind.syncPoint, '').durable();
    commit.schedule();
  }

  #whenIdle(): void {
    // The operation in flight sets the timer again when it finishes.
    if (!this.parts.commit.isResting) return;
    const restMs = IDLE_MS - (this.parts.clock.monoMs() - this.#lastAppendMs);
    if (restMs <= 0) this.writeSyncPoint();
    else this.#setTimer('idle', restMs, () => this.#whenIdle());
  }

  /** Does nothing if a timer with this name is already set. */
  #setTimer(name: 'idle' | 'sync' | 'folder', ms: number, callback: () => void): void {
    if (this.#stopped || this.#timers.has(name)) return;
    const cancel = this.parts.clock.setTimer(ms, () => {
      this.#timers.delete(name);
      callback();
    });
    this.#timers.set(name, cancel);
  }
}

import type { Backlog, StorageAdapter } from '@orchd/storage/core';
import { unfinishedMove } from '@orchd/storage/internal';
import type { HandlerRegistry } from '../../handler/handler.registry.js';
import { PeriodicService, type PeriodicSettings } from '../../time/periodic-service.js';

/** The first scan is early, to find jobs that a previous version of the application left behind. */
const FIRST_SCAN_MS = 2000;
const INTERVAL_MS = 15_000;
/** On a shared storage, no other process is running these jobs either if the oldest one stays the same for this long. */
const PATIENCE_MS = 60_000;
const REMINDER_MS = 3_600_000;
/** How long the result is cached on a shared storage. */
const FRESH_MS = 5000;

const REASONS = {
  no_workers: 'no worker of this process serves the queue, see the option queues',
  no_handler: 'this process has no handler for them',
  not_loading: "their handler's module cannot be loaded",
} as const;

/** Why ready jobs do not run: their queue has no workers, their type has no handler, or the handler's module fails to load. */
export type UnservedReason = keyof typeof REASONS;

/** The ready jobs of one queue and type that this process cannot run. */
export interface UnservedJobs extends Backlog {
  /** Why they do not run. */
  readonly reason: UnservedReason;
}

/** The state of one queue and type between scans. */
interface Waiting {
  readonly oldestAt: number;
  readonly sinceMs: number;
  warnedAtMs: number;
}

/** Finds jobs whose handler or queue is missing in this process, and warns about them once an hour. It also reports an unfinished move. */
export class UnservedJobsWatch extends PeriodicService {
  protected readonly name = 'unserved jobs';
  protected override readonly jitter = 0.5;
  #waiting = new Map<string, Waiting>();
  #hasCheckedMoves = false;
  #last: { readonly jobs: readonly UnservedJobs[]; readonly atMs: number } = { jobs: [], atMs: -Infinity };
  #counted: { readonly sample: readonly UnservedJobs[]; readonly jobs: Promise<readonly UnservedJobs[]> } | null = null;

  constructor(
    settings: PeriodicSettings,
    private readonly storage: StorageAdapter,
    private readonly reasonFor: (queue: string, type: string) => UnservedReason | null,
    private readonly handlers?: HandlerRegistry,
  ) {
    super(settings);
  }

  /** Like `sample`, but counts the jobs if the sample has covered only some of them. */
  async jobs(): Promise<readonly UnservedJobs[]> {
    const sample = await this.sample();
    if (!sample.some(({ hasMore }) => hasMore)) return sample;
    if (this.#counted?.sample !== sample) this.#counted = { sample, jobs: this.#count(sample).catch(() => sample) };
    return this.#counted.jobs;
  }

  /** Returns the unserved jobs at the front of each queue, or the last known result if the storage call fails. */
  async sample(): Promise<readonly UnservedJobs[]> {
    const { shared } = this.storage.capabilities;
    if (shared && this.clock.monoMs() - this.#last.atMs < FRESH_MS) return this.#last.jobs;
    return this.#scan().catch(() => this.#last.jobs);
  }

  /** Returns the jobs that this process cannot run, however briefly they have waited. Counts them only if a sample is not enough. */
  async current(): Promise<readonly UnservedJobs[]> {
    const sample = this.#withReasons(await this.storage.backlog({ sample: true }));
    return sample.some(({ hasMore }) => hasMore) ? this.#withReasons(await this.storage.backlog()) : sample;
  }

  protected intervalMs(): number {
    return this.#last.atMs === -Infinity ? FIRST_SCAN_MS : INTERVAL_MS;
  }

  protected async tick(): Promise<void> {
    const nowMs = this.clock.monoMs();
    for (const jobs of await this.#scan()) {
      const waiting = this.#waiting.get(keyOf(jobs))!;
      if (nowMs - waiting.warnedAtMs < REMINDER_MS) continue;
      waiting.warnedAtMs = nowMs;
      this.#warn(jobs);
    }
    // A service reports this for its remote clients.
    if (this.#hasCheckedMoves || this.storage.capabilities.maintained) return;
    this.#hasCheckedMoves = true;
    const unfinished = await unfinishedMove(this.storage);
    if (unfinished) this.log.warn(unfinished);
  }

  #withReasons(backlogs: readonly Backlog[]): UnservedJobs[] {
    return backlogs.flatMap((backlog) => {
      const reason = this.reasonFor(backlog.queue, backlog.type);
      return reason === null ? [] : [{ ...backlog, reason }];
    });
  }

  async #scan(): Promise<readonly UnservedJobs[]> {
    const backlogs = await this.storage.backlog({ sample: true });
    const patienceMs = this.storage.capabilities.shared ? PATIENCE_MS : 0;
    const nowMs = this.clock.monoMs();
    const waiting = new Map<string, Waiting>();
    const jobs: UnservedJobs[] = [];
    for (const backlog of this.#withReasons(backlogs)) {
      const key = keyOf(backlog);
      const { oldestAt } = backlog;
      const before = this.#waiting.get(key);
      const sinceMs = before?.oldestAt === oldestAt ? before.sinceMs : nowMs;
      waiting.set(key, { oldestAt, sinceMs, warnedAtMs: before?.warnedAtMs ?? -Infinity });
      if (nowMs - sinceMs >= patienceMs) jobs.push(backlog);
    }
    this.#waiting = waiting;
    this.#last = { jobs, atMs: nowMs };
    return jobs;
  }

  async #count(sample: readonly UnservedJobs[]): Promise<UnservedJobs[]> {
    const [keys, queues] = [new Set(sample.map(keyOf)), new Set(sample.map(({ queue }) => queue))];
    return this.#withReasons(await this.storage.backlog()).filter((backlog) => {
      // The scans cannot watch a type that waits behind other unserved jobs, so its age decides.
      const isHidden = queues.has(backlog.queue) && !this.#waiting.has(keyOf(backlog));
      return isHidden ? this.clock.wallMs() - backlog.oldestAt >= PATIENCE_MS : keys.has(keyOf(backlog));
    });
  }

  #warn({ queue, type, ready, hasMore, oldestAt, reason }: UnservedJobs): void {
    const count = `${ready}${hasMore ? ' or more' : ''}`;
    const age = `${Math.max(0, Math.round((this.clock.wallMs() - oldestAt) / 1000))} s`;
    const why = this.handlers?.whyMissing?.(type)?.message ?? REASONS[reason];
    this.log.warn(`jobs of type '${type}' are waiting in the queue '${queue}' (${count}, the oldest for ${age}): ${why}`);
  }
}

function keyOf({ queue, type }: Backlog): string {
  return `${queue} ${type}`;
}

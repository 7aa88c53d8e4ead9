import type { Clock } from '../../contract/index.js';
import type { JobEntry, JobEvent, JobTable } from '../../job-table/index.js';
import type { DeletionHistory } from '../../remote-protocol/repeated-enqueue.js';

/** Between this many ids and twice as many are kept, which takes a few megabytes. */
export const GENERATION_SIZE = 32_768;

class Generation {
  readonly ids = new Set<string>();
  latestCreatedAt = -Infinity;
}

/** The ids of the jobs that were deleted last. A replay of the log restores them, so they need no records of their own. */
export class RecentDeletions implements DeletionHistory {
  #current = new Generation();
  #previous = new Generation();
  /** A job that was created until this time may have been deleted without being listed here. */
  #forgottenUntil = -Infinity;
  /** The segments that compaction has removed were written before this time. */
  #firstReplayedAt: number | undefined;

  constructor(private readonly clock: Clock) {}

  nowMs(): number {
    return this.clock.wallMs();
  }

  has(id: string): boolean {
    return this.#current.ids.has(id) || this.#previous.ids.has(id);
  }

  coversJobsSince(atMs: number): boolean {
    return this.#forgottenUntil === -Infinity || atMs > this.#forgottenUntil;
  }

  add({ id, createdAt }: JobEntry): void {
    if (this.#current.ids.size === GENERATION_SIZE) {
      this.#forgottenUntil = Math.max(this.#forgottenUntil, this.#previous.latestCreatedAt);
      this.#previous = this.#current;
      this.#current = new Generation();
    }
    this.#current.ids.add(id);
    this.#current.latestCreatedAt = Math.max(this.#current.latestCreatedAt, createdAt);
  }

  /** Call this before the event is applied to the table. */
  replay(event: JobEvent, { jobs }: JobTable): void {
    if (this.#firstReplayedAt === undefined && (event.kind === 'claim' || event.kind === 'settle')) this.#firstReplayedAt = event.at;
    if (event.kind !== 'prune') return;
    for (const id of event.ids) {
      const entry = jobs.get(id);
      if (entry !== undefined) this.add(entry);
    }
  }

  /** Call this after the replay of a log whose first segments have been removed. */
  forgetBeforeReplay(): void {
    this.#forgottenUntil = Math.max(this.#forgottenUntil, this.#firstReplayedAt ?? this.nowMs());
  }
}

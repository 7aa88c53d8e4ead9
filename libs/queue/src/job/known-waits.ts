import type { StorageAdapter } from '@orchd/storage';
import { FINISHED_CHANNEL, IdChannel, reachesOtherProcesses, REPEAT_WAITS_MS, WAITS_CHANNEL } from './id-channel.js';
import { keepOutcome } from './kept-outcomes.js';
import { RecentIds } from './recent-ids.js';
import { RemovedJobs } from './removed-jobs.js';

/** The limit of one generation of waits. Two generations are kept. */
const MAX_WAITS = 100_000;
/** An announcement can arrive just after its job has finished. Polling finds the jobs that finished before these. */
const RECENT_JOBS = 256;

const byStorage = new WeakMap<StorageAdapter, KnownWaits>();

/** The working side: knows which jobs are awaited, and notifies their waiters when they finish in this process (ADR 0059). */
export class KnownWaits {
  #current = new Set<string>();
  #previous = new Set<string>();
  #rotatedAtMs = 0;
  readonly #finished = new RecentIds(RECENT_JOBS);
  /** The writes of outcomes to shared records, by the outcome in `RemovedJobs`. */
  readonly #kept = new WeakMap<object, ReturnType<typeof keepOutcome>>();
  readonly #answers = new Set<Promise<void>>();
  readonly #notices: IdChannel;

  private constructor(private readonly storage: StorageAdapter) {
    this.#notices = new IdChannel(storage, FINISHED_CHANNEL);
  }

  static of(storage: StorageAdapter): KnownWaits {
    if (!byStorage.has(storage)) byStorage.set(storage, new KnownWaits(storage));
    return byStorage.get(storage)!;
  }

  /** Resolves with a function that stops listening. */
  async listen(): Promise<() => void> {
    if (!reachesOtherProcesses(this.storage)) return () => undefined;
    const stop = await new IdChannel(this.storage, WAITS_CHANNEL).listen((ids) => this.#receive(ids));
    this.#notices.send([]);
    return stop;
  }

  has(id: string): boolean {
    if (this.#current.size + this.#previous.size === 0) return false;
    this.#rotate();
    return this.#current.has(id) || this.#previous.has(id);
  }

  /** Call this when the storage has recorded the job's final state. */
  finished(id: string): void {
    this.#finished.add(id);
    if (this.has(id)) this.#answer(id);
  }

  /** Shares the outcome that `RemovedJobs` has for the job, if any. It never rejects. */
  keep(id: string): Promise<unknown> | undefined {
    const outcome = RemovedJobs.of(this.storage).peek(id);
    if (outcome === undefined || !this.storage.capabilities.records) return undefined;
    if (!this.#kept.has(outcome)) this.#kept.set(outcome, keepOutcome(this.storage, outcome));
    return this.#kept.get(outcome);
  }

  /** Deletes what {@link keep} has shared. */
  withdraw(id: string): void {
    const outcome = RemovedJobs.of(this.storage).peek(id);
    if (outcome !== undefined) void this.#kept.get(outcome)?.then((discard) => discard());
  }

  /** Resolves when the waiters of all finished jobs have been notified. */
  async idle(): Promise<void> {
    await Promise.all(this.#answers);
    await this.#notices.idle();
  }

  #receive(ids: readonly string[]): void {
    this.#rotate();
    const removed = RemovedJobs.of(this.storage);
    for (const id of ids) {
      this.#current.add(id);
      if (this.#finished.has(id) || removed.peek(id) !== undefined) this.#answer(id);
    }
  }

  #answer(id: string): void {
    const kept = this.keep(id);
    if (kept === undefined) return this.#notices.send([id]);
    const answer = kept.then(() => {
      this.#answers.delete(answer);
      this.#notices.send([id]);
    });
    this.#answers.add(answer);
  }

  #rotate(): void {
    const nowMs = performance.now();
    if (nowMs - this.#rotatedAtMs < 2 * REPEAT_WAITS_MS && this.#current.size < MAX_WAITS) return;
    this.#previous = this.#current;
    this.#current = new Set();
    this.#rotatedAtMs = nowMs;
  }
}

import { clearInterval, setInterval } from 'node:timers';
import { hasCode, MAX_TIMER_MS, systemClock, type Clock, type JobRecord, type StorageAdapter } from '@orchd/storage';

const OVER: readonly string[] = ['done', 'dead', 'cancelled'];
/** Where jobs may end in other processes: looked for after a quarter of the time that was waited already, within these bounds. */
const SHORTEST_LOOK_MS = 20;
const LONGEST_LOOK_MS = 1000;

/** Waits for the ends of jobs: the storage hints at those of this process, the others are looked for. */
export class JobWatch {
  readonly #hints = new Map<string, Set<() => void>>();
  readonly #looks = new Map<string, Promise<JobRecord | null>>();
  readonly #unsubscribe: () => void;
  #closed = false;

  constructor(
    private readonly storage: StorageAdapter,
    private readonly clock: Clock = systemClock,
  ) {
    this.#unsubscribe = storage.subscribe((event) => {
      if (event.type === 'ended') this.#wake(event.id);
    });
  }

  /** Resolves with the job when it is over, or as it is when the time is, or the signal fires, or this is closed; null when there is none. */
  async untilFinished(id: string, waitMs: number, signal?: AbortSignal): Promise<JobRecord | null> {
    const begunMs = this.clock.monoMs();
    // The clock's timers hold no process alive, and one without workers would end in the middle of the wait.
    const keepsAlive = setInterval(() => undefined, MAX_TIMER_MS);
    try {
      return await this.#untilFinished(id, waitMs, begunMs, signal);
    } finally {
      clearInterval(keepsAlive);
    }
  }

  async #untilFinished(id: string, waitMs: number, begunMs: number, signal?: AbortSignal): Promise<JobRecord | null> {
    for (;;) {
      // Before the look, so that no end falls between the two.
      const hint = this.#hint(id, signal);
      try {
        const job = await this.#look(id).catch((error: unknown) => {
          const isOver = this.clock.monoMs() - begunMs >= waitMs || this.#closed || signal?.aborted;
          if (hasCode(error, 'storage_slow') && !isOver) return undefined;
          throw error;
        });
        if (job === undefined) continue; // it had no answer for a second
        const waitedMs = this.clock.monoMs() - begunMs;
        if (job === null || OVER.includes(job.state) || waitedMs >= waitMs || this.#closed || signal?.aborted) return job;
        const lookMs = Math.min(Math.max(waitedMs / 4, SHORTEST_LOOK_MS), LONGEST_LOOK_MS);
        await hint.within(Math.min(waitMs - waitedMs, this.storage.capabilities.shared ? lookMs : Infinity));
      } finally {
        hint.forget();
      }
    }
  }

  close(): void {
    this.#closed = true;
    this.#unsubscribe();
    for (const id of this.#hints.keys()) this.#wake(id);
  }

  /**
   * On a shared storage all waits for one job share a look. Elsewhere only hints wake a wait, and one may have come between the
   * beginning of that look and theirs.
   */
  #look(id: string): Promise<JobRecord | null> {
    if (!this.storage.capabilities.shared) return this.storage.get(id);
    let look = this.#looks.get(id);
    if (look === undefined) {
      const done = (): void => void this.#looks.delete(id);
      this.#looks.set(id, (look = this.storage.get(id)));
      look.then(done, done);
    }
    return look;
  }

  #wake(id: string): void {
    for (const wake of this.#hints.get(id) ?? []) wake();
  }

  #hint(id: string, signal: AbortSignal | undefined): { within(ms: number): Promise<void>; forget(): void } {
    let wake!: () => void;
    const woken = new Promise<void>((resolve) => (wake = resolve));
    const hints = this.#hints.get(id) ?? new Set();
    this.#hints.set(id, hints.add(wake));
    signal?.addEventListener('abort', wake);
    let stopTimer = (): void => undefined;
    return {
      within: (ms) => {
        stopTimer = this.clock.setTimer(ms, wake);
        return woken;
      },
      forget: () => {
        stopTimer();
        signal?.removeEventListener('abort', wake);
        hints.delete(wake);
        if (hints.size === 0) this.#hints.delete(id);
      },
    };
  }
}

import { clearImmediate, setImmediate } from 'node:timers';
import type { JobRecord, StorageAdapter } from '@orchd/storage';
import { storageRetryMs } from '../backoff/storage-retry.js';
import { inWords } from '../maintenance/log.js';
import type { PoolSettings } from './pool-options.js';

/** One long poll; a new one follows. */
const WAIT_MS = 10_000;
/**
 * A storage may answer a claim only when something else is written. Workers that become free meanwhile do not wait for that answer, they
 * are claimed for beside it, but a queue that runs empty is not left with a poll per worker.
 */
const MAX_POLLS = 8;
/** Fewer jobs are not worth a claim of their own. Measured by `npm run bench -- rivals`, on Redis. */
const WORTH_HALVING = 16;
/** Jobs that end together take longer than this: the first workers do not wait for the last. Measured by `npm run bench -- in-process --only no-op`. */
const TOGETHER_MS = 0.05;
/** In one turn of the event loop, so that jobs which finish at once do not starve it. */
const MAX_EARLY = 4;
/** While the handlers of a queue have no thread or core left, its free workers look so often for jobs of other types. */
const OTHER_TYPES_MS = 250;

/** What claim loops fill with jobs. */
export interface ClaimTarget {
  /** How many jobs of the queue could begin now. */
  room(queue: string): number;
  /** Its free workers; more than `room` where threads or cores are short. */
  idle(queue: string): number;
  hasRoomFor(type: string): boolean;
  /** The job was claimed; its lease lasts until then, in monotonic ms. */
  begin(job: JobRecord, leaseUntilMs: number): void;
}

/**
 * Keeps the free workers of one queue claimed for. Invariant: the jobs asked for never exceed the free workers. The workers that become
 * free in one turn of the event loop are claimed for together, at the end of that turn; going through the event loop also keeps jobs that
 * finish at once from starving it. While more jobs wait than are asked for, the first of many workers do not wait for the last of the turn, but
 * not on a shared storage: it is behind a connection, and there one claim is for half of the workers at most, which finds the jobs of one half
 * while those of the other are handled.
 */
export class ClaimLoop {
  #asked = 0;
  #polls = 0;
  #failures = 0;
  #complained = false;
  /** The last claim found as many jobs as it asked for. */
  #backlog = false;
  #foundOtherTypes = false;
  #scheduled: NodeJS.Immediate | null = null;
  /** When the first worker became free that nothing was asked for yet, monotonic ms. */
  #freeSinceMs = 0;
  #early = 0;
  #cancelPause: (() => void) | null = null;
  #cancelLook: (() => void) | null = null;
  #running: AbortController | null = null;
  #types: readonly string[] = [];

  constructor(
    private readonly storage: StorageAdapter,
    private readonly settings: PoolSettings,
    private readonly queue: string,
    private readonly workers: ClaimTarget,
    /** Called when a poll has ended. */
    private readonly ended: () => void,
  ) {}

  /** Claims not yet answered. */
  get polls(): number {
    return this.#polls;
  }

  /** Claims jobs of these types; called again, of these instead. */
  start(types: readonly string[]): void {
    this.#running?.abort();
    this.#running = new AbortController();
    this.#types = types;
    this.wake();
  }

  stop(): void {
    this.#running?.abort();
    this.#running = null;
    if (this.#scheduled) clearImmediate(this.#scheduled);
    this.#scheduled = null;
    this.#cancelPause?.();
    this.#cancelPause = null;
    this.#cancelLook?.();
    this.#cancelLook = null;
  }

  /** To be called when a worker became free. */
  wake(): void {
    if (this.#cancelPause || !this.#running) return;
    const nowMs = this.settings.clock.monoMs();
    if (!this.#scheduled) {
      this.#scheduled = setImmediate(this.#endTurn);
      this.#freeSinceMs = nowMs;
    } else if (nowMs - this.#freeSinceMs > TOGETHER_MS && this.#early < MAX_EARLY && this.#backlog && !this.storage.capabilities.shared) {
      this.#early++;
      this.#freeSinceMs = nowMs;
      this.#claim();
    }
  }

  readonly #endTurn = (): void => {
    this.#scheduled = null;
    this.#early = 0;
    this.#claim();
  };

  #claim(): void {
    if (this.#types.length === 0) return;
    const { workers: size } = this.settings.queues.get(this.queue)!;
    const halves = this.#backlog && size >= WORTH_HALVING && this.storage.capabilities.shared;
    const most = halves ? Math.ceil(size / 2) : size;
    for (;;) {
      const limit = Math.min(most, this.workers.room(this.queue) - this.#asked);
      if (!this.#running || this.#polls >= MAX_POLLS) return;
      if (limit <= 0) return this.#lookForOtherTypes();
      this.#ask(limit, this.#types, WAIT_MS, this.#running.signal);
    }
  }

  /** Without a long poll, which would hold the workers when there is room again. */
  #lookForOtherTypes(): void {
    const isShort = () => this.#polls === 0 && this.workers.idle(this.queue) > 0 && this.workers.room(this.queue) === 0;
    if (this.#cancelLook || !this.storage.capabilities.types || !isShort()) return;
    const look = (): void => {
      this.#cancelLook = null;
      const types = this.#types.filter((type) => this.workers.hasRoomFor(type));
      if (this.#running && types.length > 0 && isShort()) this.#ask(this.workers.idle(this.queue), types, 0, this.#running.signal);
    };
    if (this.#foundOtherTypes) look();
    else this.#cancelLook = this.settings.clock.setTimer(OTHER_TYPES_MS, look);
  }

  #ask(limit: number, types: readonly string[], waitMs: number, signal: AbortSignal): void {
    const { owner, leaseMs, clock, queues } = this.settings;
    const askedAtMs = clock.monoMs();
    this.#asked += limit;
    this.#polls++;
    const { rate } = queues.get(this.queue)!;
    this.storage.claim({ queue: this.queue, limit, owner, leaseMs, rate, types, waitMs, signal }).then(
      (jobs) => this.#answered(limit, jobs, signal, askedAtMs, waitMs),
      (error: unknown) => this.#refused(limit, error, signal),
    );
  }

  #answered(limit: number, jobs: readonly JobRecord[], signal: AbortSignal, askedAtMs: number, waitMs: number): void {
    const { clock, leaseMs } = this.settings;
    const nowMs = clock.monoMs();
    this.#asked -= limit;
    this.#polls--;
    this.#backlog = jobs.length === limit;
    if (waitMs === 0) this.#foundOtherTypes = jobs.length > 0;
    if (jobs.length === 0 && !signal.aborted && nowMs - askedAtMs < waitMs / 2) this.#pause(signal);
    else {
      this.#recovered();
      // A job has its worker only when it begins, and one that ends at once wakes us before the others have begun.
      this.#asked += jobs.length;
      for (const job of jobs) this.workers.begin(job, nowMs + leaseMs);
      this.#asked -= jobs.length;
      this.wake();
    }
    this.ended();
  }

  #refused(limit: number, error: unknown, signal: AbortSignal): void {
    this.#asked -= limit;
    this.#polls--;
    if (!signal.aborted) {
      this.#complain(error);
      this.#pause(signal);
    } else this.wake();
    this.ended();
  }

  /** Also after an empty answer that came early: a storage that does not wait must not be asked in a circle. */
  #pause(signal: AbortSignal): void {
    if (this.#cancelPause || signal.aborted) return;
    this.#cancelPause = this.settings.clock.setTimer(storageRetryMs(++this.#failures, this.settings.random), () => {
      this.#cancelPause = null;
      this.wake();
    });
  }

  #complain(error: unknown): void {
    if (!this.#complained) this.settings.log.warn(`cannot claim from queue '${this.queue}', trying again: ${inWords(error)}`);
    this.#complained = true;
  }

  #recovered(): void {
    this.#failures = 0;
    if (this.#complained) this.settings.log.warn(`claims from queue '${this.queue}' again`);
    this.#complained = false;
  }
}

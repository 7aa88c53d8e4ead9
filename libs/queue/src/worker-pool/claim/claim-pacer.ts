import { LIMITS, type StorageAdapter } from '@orchd/storage/core';
import { storageRetryMs } from '../../backoff/storage-retry.js';
import { inWords } from '../../logging/log.js';
import { clearImmediate, setImmediate } from '../../real-timers.js';
import { POLICY } from '../policy.js';
import type { PoolSettings } from '../pool-options.js';
import type { Turn, Turns } from './turns.js';

export interface Capacity {
  /** The number of free workers of the queue. */
  idle(queue: string): number;
  /** How many jobs of the queue could start now. This is less than `idle` when threads or cores are short. */
  room(queue: string): number;
  /** How many jobs the queue may claim ahead of its free workers. It is negative while more jobs than that are waiting. */
  ahead(queue: string): number;
  hasRoomFor(type: string): boolean;
}

/** One claim to send. The sender reports back with `answered` or `failed`. */
export interface ClaimPlan {
  readonly limit: number;
  readonly types: readonly string[];
  readonly waitMs: number;
  readonly signal: AbortSignal;
  readonly sentAtMs: number;
  readonly turn?: Turn | undefined;
}

/**
 * Decides when one queue claims jobs, and how many. The open claims together never request more jobs than there are free workers,
 * except for those that the queue prefetches.
 *
 * Workers that become free in one turn of the event loop share a claim at the end of that turn, which also keeps instant jobs from
 * starving the event loop. On a shared storage with a backlog, a claim covers at most half of the workers, so that one half works during
 * the round trip of the other. If the queue has peers, `Turns` decides how many of the free workers a claim may cover.
 */
export class ClaimPacer {
  /** Null while the pacer is stopped. */
  #running: AbortController | null = null;
  #types: readonly string[] = [];
  #openClaims = 0;
  /** The sum of the limits of all open claims. */
  #requested = 0;
  /** Whether the last claim returned as many jobs as it requested. */
  #hasBacklog = false;
  #foundOtherTypes = false;
  #endOfTurn: NodeJS.Immediate | null = null;
  #sentAtMs = -Infinity;
  #failures = 0;
  /** When the last claim failed, in monotonic ms. It is null once the recovery has been logged. */
  #failedAtMs: number | null = null;
  #cancelBackoff: (() => void) | null = null;
  #cancelOtherTypes: (() => void) | null = null;

  constructor(
    private readonly storage: Pick<StorageAdapter, 'capabilities'>,
    private readonly settings: PoolSettings,
    private readonly queue: string,
    private readonly capacity: Capacity,
    private readonly claim: (plan: ClaimPlan) => void,
    private readonly turns?: Turns,
  ) {}

  get openClaims(): number {
    return this.#openClaims;
  }

  /** Starts claiming jobs of these types. A later call aborts the open claims and replaces the list. */
  start(types: readonly string[]): void {
    this.#running?.abort();
    this.#running = new AbortController();
    this.#types = types;
    this.turns?.reset();
    this.wake();
  }

  /** Replaces waiting claims, which were sized before the queue had peers. A busy queue is left alone, because it would have to release jobs. */
  restartIfIdle(): void {
    if (this.#running && this.settings.clock.monoMs() - this.#sentAtMs > POLICY.turns.idleMs) this.start(this.#types);
  }

  stop(): void {
    this.#running?.abort();
    this.#running = null;
    this.turns?.reset();
    if (this.#endOfTurn) clearImmediate(this.#endOfTurn);
    this.#endOfTurn = null;
    this.#cancelBackoff?.();
    this.#cancelBackoff = null;
    this.#cancelOtherTypes?.();
    this.#cancelOtherTypes = null;
  }

  /** Call this whenever a worker becomes free. */
  wake(): void {
    if (this.#cancelBackoff || !this.#running) return;
    this.#endOfTurn ??= setImmediate(this.#endTurn);
  }

  /** Call this after the claimed jobs have been given workers. Until then the claim keeps those workers reserved. */
  answered({ limit, waitMs, signal, sentAtMs, turn }: ClaimPlan, jobs: number): void {
    if (turn) this.turns!.answered(turn, signal.aborted ? 0 : jobs);
    this.#requested -= limit;
    this.#openClaims--;
    this.#hasBacklog = jobs === limit;
    if (waitMs === 0) this.#foundOtherTypes = jobs > 0;
    // A storage that does not support long polls must not be polled in a tight loop.
    const isLongPoll = waitMs === POLICY.claim.waitMs;
    if (jobs === 0 && isLongPoll && !signal.aborted && this.settings.clock.monoMs() - sentAtMs < waitMs / 2) return this.#backOff();
    // A long poll from before the failure can expire without reaching the storage again.
    if (this.#failedAtMs !== null && (jobs > 0 || sentAtMs >= this.#failedAtMs)) {
      this.settings.log.warn(`claims from queue '${this.queue}' are succeeding again`);
      this.#failedAtMs = null;
    }
    this.#failures = 0;
    this.wake();
  }

  failed({ limit, signal, turn }: ClaimPlan, error: unknown): void {
    if (turn) this.turns!.answered(turn, 0);
    this.#requested -= limit;
    this.#openClaims--;
    if (signal.aborted) return this.wake();
    if (this.#failedAtMs === null) this.settings.log.warn(`cannot claim from queue '${this.queue}', trying again: ${inWords(error)}`);
    this.#failedAtMs = this.settings.clock.monoMs();
    this.#backOff();
  }

  readonly #endTurn = (): void => {
    this.#endOfTurn = null;
    this.#fill();
  };

  /** Sends claims until every worker that could start a job is covered by one. */
  #fill(): void {
    if (this.#types.length === 0) return;
    const { workers } = this.settings.queues.get(this.queue)!;
    const { shared, pipelinesClaims } = this.storage.capabilities;
    const turns = this.turns?.areTaken ? this.turns : undefined;
    const isSplit = this.#hasBacklog && shared && workers >= (pipelinesClaims ? 2 : POLICY.claim.splitFromWorkers);
    const ahead = Math.min(this.capacity.ahead(this.queue), (turns?.hasBacklog ?? this.#hasBacklog) ? Infinity : 0);
    const slots = workers + Math.max(0, ahead);
    const maxLimit = Math.min(isSplit ? Math.ceil(slots / 2) : slots, LIMITS.claim);
    while (this.#running && !this.#cancelBackoff && this.#openClaims < POLICY.claim.maxOpen) {
      const limit = Math.min(maxLimit, this.capacity.room(this.queue) + ahead - this.#requested);
      if (limit <= 0) return this.#pollOtherTypes();
      const turn = turns?.next(limit);
      if (turn === null) return;
      this.#send(turn?.limit ?? limit, this.#types, turn?.waitMs ?? POLICY.claim.waitMs, this.#running.signal, turn);
    }
  }

  /** This is not a long poll, because that would keep the workers reserved when the queue's own handlers have room again. */
  #pollOtherTypes(): void {
    const { capacity, queue } = this;
    const isBlocked = (): boolean => this.#openClaims === 0 && capacity.idle(queue) > 0 && capacity.room(queue) === 0;
    if (this.#cancelOtherTypes || !this.storage.capabilities.types || !isBlocked()) return;
    const poll = (): void => {
      this.#cancelOtherTypes = null;
      const types = this.#types.filter((type) => capacity.hasRoomFor(type));
      if (this.#running && types.length > 0 && isBlocked()) this.#send(capacity.idle(queue), types, 0, this.#running.signal);
    };
    if (this.#foundOtherTypes) poll();
    else this.#cancelOtherTypes = this.settings.clock.setTimer(POLICY.claim.otherTypesMs, poll);
  }

  #send(limit: number, types: readonly string[], waitMs: number, signal: AbortSignal, turn?: Turn): void {
    this.#sentAtMs = this.settings.clock.monoMs();
    this.#requested += limit;
    this.#openClaims++;
    this.claim({ limit, types, waitMs, signal, sentAtMs: this.#sentAtMs, turn });
  }

  #backOff(): void {
    if (this.#cancelBackoff) return;
    this.#cancelBackoff = this.settings.clock.setTimer(storageRetryMs(++this.#failures, this.settings.random), () => {
      this.#cancelBackoff = null;
      this.wake();
    });
  }
}

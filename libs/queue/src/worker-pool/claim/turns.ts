import { realClock, type Clock, type JobRecord } from '@orchd/storage/core';
import type { HandlerRegistry } from '../../handler/handler.registry.js';
import { isBuiltInClock } from '../../time/default-clock.js';
import { POLICY } from '../policy.js';
import type { PoolSettings } from '../pool-options.js';

/** A simulation puts this on its clock to make every queue with peers take turns. */
export const ALWAYS_TAKES_TURNS = Symbol.for('orchd.alwaysTakesTurns');

/** Returns null for the clock of a test, which may never advance. Fake timers must not hold up a claim either. */
export function clockForTurns(clock: Clock): Clock | null {
  if (isBuiltInClock(clock)) return realClock;
  return ALWAYS_TAKES_TURNS in clock ? clock : null;
}

/** How many other processes can run all the jobs that this one would claim from a queue. */
export interface Peers {
  readonly all: number;
  /** Those that have no other types. A poll also finds nothing after a job of another type, so only these can have won a race. */
  readonly equal: number;
}

/** A claim of a queue that takes turns. */
export interface Turn {
  /** A growing claim asks for additional jobs. Any other replaces finished jobs or works off a backlog. */
  readonly grows: boolean;
  readonly limit: number;
  readonly waitMs: number;
  /** The storage calls this after it has found no job, and polls again only if the result is true. */
  readonly beforeNextPoll: () => boolean | Promise<boolean>;
}

/**
 * Shares one queue with the processes that can run the same jobs (ADR 0074). Only growth waits: a finished job is replaced at once, and
 * additional jobs are taken in steps, between which the peers have their turn.
 */
export class Turns {
  peers: Peers = { all: 0, equal: 0 };
  readonly #clock: Clock;
  #isExempt = false;
  #hasSeenExemptJob = false;
  /** How many jobs this process has taken since it last saw the queue empty. */
  #taken = 0;
  /** When each job finished that has not been replaced yet, oldest first. */
  readonly #finishedAtMs: number[] = [];
  /** The sum of the limits of the open claims that do not grow. */
  #replacing = 0;
  #isGrowing = false;
  #endPause: (() => void) | null = null;

  constructor(
    private readonly settings: PoolSettings,
    private readonly registry: HandlerRegistry,
    private readonly queue: string,
    private readonly lane: { idle(): number; wake(): void; isNotified(): boolean },
  ) {
    this.#clock = clockForTurns(settings.clock) ?? settings.clock;
  }

  get areTaken(): boolean {
    return this.peers.all > 0 && (!(this.#isExempt || this.#hasSeenExemptJob) || ALWAYS_TAKES_TURNS in this.#clock);
  }

  /** Whether there are enough jobs for everybody, so that claims cover all free workers. */
  get hasBacklog(): boolean {
    return this.#taken >= Math.max(2, this.#workers);
  }

  get #workers(): number {
    return this.settings.queues.get(this.queue)!.workers;
  }

  /** Call this when the queue stops claiming, and when its settings or the handlers change. */
  reset(): void {
    const { queues } = this.settings;
    // Turns would split batches, waste a part of a rate, and start the piled-up jobs of a group together.
    const hasExemptHandler = Array.from(this.registry.all()).some(
      ({ options: { batch, groupRate, queue = 'default' } }) =>
        (batch ?? groupRate) !== undefined && (queue === this.queue || !queues.has(queue)),
    );
    this.#isExempt = hasExemptHandler || queues.get(this.queue)!.rate !== undefined;
    this.#endPause?.();
  }

  /** A request can set its own queue and its group's rate, which only the job reveals. */
  claimed({ type, group }: JobRecord): void {
    this.#hasSeenExemptJob ||= (group?.rate ?? this.registry.get(type)?.options.batch) !== undefined;
  }

  /** Call this when a worker becomes free. */
  finished(): void {
    if (this.areTaken) this.#finishedAtMs.push(this.#clock.monoMs());
    this.#endPause?.();
  }

  /** Returns the claim to send for up to `free` jobs, or null if it is the turn of the peers. The caller reports back with `answered`. */
  next(free: number): Turn | null {
    const { replaceMs, sharedRepeats } = POLICY.turns;
    const nowMs = this.#clock.monoMs();
    while ((this.#finishedAtMs[0] ?? nowMs) <= nowMs - replaceMs) this.#finishedAtMs.shift();
    const limit = this.hasBacklog ? free : Math.min(free, this.#finishedAtMs.length - this.#replacing);
    if (limit <= 0) return this.#isGrowing || this.#endPause ? null : this.#grow(free);
    this.#replacing += limit;
    let repeats = 0;
    const beforeNextPoll = (): boolean => {
      this.#taken = 0;
      // The waiting claim, which rests between its polls, takes over from a replacement that keeps losing races.
      if (repeats++ * this.peers.equal >= sharedRepeats) return false;
      // A timer can fire early, and a last poll at the deadline would be wasted.
      return this.#clock.monoMs() < nowMs + 0.95 * replaceMs;
    };
    return { grows: false, limit, waitMs: replaceMs, beforeNextPoll };
  }

  answered({ grows, limit }: Turn, jobs: number): void {
    this.#taken = jobs < limit ? 0 : this.#taken + jobs;
    if (grows) {
      const { pauseMs, unnotifiedPauseMs } = POLICY.turns;
      this.#isGrowing = false;
      if (jobs === limit && !this.hasBacklog) this.#pause(this.lane.isNotified() ? pauseMs : unnotifiedPauseMs, () => this.lane.wake());
      return;
    }
    this.#replacing -= limit;
    // A storage without long polls answers at once, and must not be asked again for the same workers.
    if (jobs === 0) this.#finishedAtMs.splice(0, limit);
    else this.#finishedAtMs.splice(-jobs);
  }

  /** Only the smallest step waits for jobs, because a larger one would take too much of the next burst. */
  #grow(free: number): Turn {
    const { firstStep, pauseMs, lostRace } = POLICY.turns;
    const smallest = Math.ceil(this.#workers * firstStep);
    this.#isGrowing = true;
    if (this.#taken > smallest) return { grows: true, limit: Math.min(free, this.#taken), waitMs: 1, beforeNextPoll: () => false };
    let polledAtMs = -Infinity;
    const beforeNextPoll = async (): Promise<boolean> => {
      this.#taken = 0;
      // With the root, the first few running jobs already outweigh a shorter distance to the server.
      const busyMs = pauseMs * Math.sqrt(1 - this.lane.idle() / this.#workers);
      const restMs = this.settings.random() * Math.min(lostRace.perPeerMs * this.peers.equal, lostRace.maxMs);
      const ms = Math.max(busyMs, polledAtMs + restMs - this.#clock.monoMs());
      if (ms > 0 && this.areTaken) await new Promise<void>((resolve) => this.#pause(ms, resolve));
      polledAtMs = this.#clock.monoMs();
      return true;
    };
    return { grows: true, limit: Math.min(free, smallest), waitMs: POLICY.claim.waitMs, beforeNextPoll };
  }

  #pause(ms: number, onEnd: () => void): void {
    this.#endPause?.();
    this.#endPause = (): void => {
      cancel();
      this.#endPause = null;
      onEnd();
    };
    const cancel = this.#clock.setTimer(ms, this.#endPause);
  }
}

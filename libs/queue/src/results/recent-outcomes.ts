import type { Clock, Lease } from '@orchd/storage/core';
import { deserialize, serialize } from 'node:v8';
import type { Job } from '../job/job.js';
import { KEEP_MS, withResult, type Outcome } from './outcomes.js';

/** The limits of one generation. Two generations are kept. */
const MAX_JOBS = 10_000;
const MAX_CHARACTERS = 8 * 2 ** 20;
/** A generation that is younger than this can grow to several times its limits, so that a burst does not overtake an announcement. */
const BURST = { ms: 1000, factor: 16 } as const;

export interface RecentOutcome extends Outcome {
  /** The write to the shared records, once a wait has asked for it. */
  keeping?: Promise<string[] | null> | undefined;
  /** How often that write has failed because of an outage. */
  outages?: number;
  /** True if the storage has not recorded this outcome. */
  isWithdrawn?: boolean;
}

/** The outcomes of the jobs that this process has removed in the last minute, for the waits that it learns of too late. */
export class RecentOutcomes {
  #current = new Map<string, RecentOutcome>();
  #previous = new Map<string, RecentOutcome>();
  #characters = 0;
  #startedMs = -Infinity;

  constructor(private readonly clock: Clock) {}

  add(outcome: RecentOutcome): void {
    const ageMs = outcome.atMs - this.#startedMs;
    const fill = Math.max(this.#current.size / MAX_JOBS, this.#characters / MAX_CHARACTERS);
    if (ageMs >= KEEP_MS || fill >= (ageMs < BURST.ms ? BURST.factor : 1)) {
      this.#previous = this.#current;
      this.#current = new Map();
      this.#characters = 0;
      this.#startedMs = outcome.atMs;
    }
    const isOverLimit = this.#characters >= MAX_CHARACTERS;
    this.#current.set(outcome.job.id, outcome);
    this.#characters += (outcome.result?.length ?? 0) + (outcome.job.error?.message.length ?? 0);
    if (isOverLimit) moveResultOffHeap(outcome);
  }

  get(id: string): RecentOutcome | undefined {
    const outcome = this.#current.get(id) ?? this.#previous.get(id);
    return outcome !== undefined && !outcome.isWithdrawn && this.clock.monoMs() - outcome.atMs < KEEP_MS ? outcome : undefined;
  }

  /** If this delivery has removed its job, returns a function that makes a copy of the finished job. */
  jobOf({ id, epoch }: Lease): (() => Job) | undefined {
    const outcome = this.get(id);
    return outcome?.job.epoch === epoch ? () => withResult(outcome) : undefined;
  }

  /** Call this if the id may now belong to another job. */
  forget(id: string): void {
    this.#current.delete(id);
    this.#previous.delete(id);
  }
}

/** The results of a burst can exceed a small heap. The outcome is changed in place, because its waits and its settle share it. */
function moveResultOffHeap(outcome: RecentOutcome): void {
  if (outcome.result === null) return;
  // Unlike UTF-8, this encoding is never larger than the string.
  const bytes = serialize(outcome.result);
  Object.defineProperty(outcome, 'result', { get: () => deserialize(bytes) as string });
}

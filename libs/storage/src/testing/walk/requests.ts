import type { NewJob } from '../../contract/index.js';
import type { ModelRequest } from '../model-job.js';
import type { Walk } from './walk.js';

export const QUEUES = ['default', 'video', 'Reports_2'] as const;
export const TYPES = ['send', 'constructor', 'a.b:c'] as const;
export const SIGNAL_NAMES = ['go', 'go:on'] as const;
const KEYS = Array.from({ length: 12 }, (_, index) => `key ${index} \u{1f511}`);
const FINGERPRINTS = ['print-1', 'print-2'] as const;
const HOUR_MS = 3_600_000;
const BEYOND_TIMER_LIMIT_MS = 2 ** 31 + 5;

/** Returns a random request. Its id is unrelated to its age, so that sorting by id and sorting by age give different orders. */
export function newRequest(walk: Walk): ModelRequest {
  const { random } = walk;
  const maybe = (probability: number, fields: () => Partial<NewJob>): Partial<NewJob> => (random.chance(probability) ? fields() : {});
  return {
    id: `${random.pick(['a', 'K', 'z', '7'])}-${walk.nextNumber()}`,
    queue: random.pick(QUEUES),
    type: random.pick(TYPES),
    payload: JSON.stringify({ n: random.between(0, 1000), text: 'Grüße \u0000 "\\' }),
    ...maybe(0.4, () => ({ priority: random.pick([0, 5, 5, 6, 9]) })),
    ...maybe(0.3, () => ({ delayMs: anyDelay(walk) })),
    ...maybe(0.7, () => ({ maxAttempts: random.between(1, 4) })),
    ...maybe(0.7, () => ({ maxRequeues: random.between(0, 5) })),
    ...maybe(0.2, () => ({ timeoutMs: random.between(0, HOUR_MS) })),
    ...maybe(0.9, () => ({ backoff: anyBackoff(walk) })),
    ...maybe(0.2, () => ({ dedupeKey: random.pick(KEYS) })),
    ...maybe(0.5, () => ({ fingerprint: random.pick(FINGERPRINTS) })),
  };
}

/** Returns a random request with `runAt`. */
export function newTimedRequest(walk: Walk): ModelRequest {
  const { delayMs: _, ...request } = newRequest(walk);
  // The model's clock lags behind a server's clock, so a time in the near future could already have passed there.
  const distance = walk.random.chance(0.3) ? -HOUR_MS : walk.exact ? anyDelay(walk) : HOUR_MS;
  return { ...request, runAt: walk.model.wall + distance };
}

/** Returns an earlier request, unchanged or slightly changed, whose job may have been deleted. Returns undefined if there is none yet. */
export function repeatedRequest(walk: Walk): ModelRequest | undefined {
  const { random, model } = walk;
  if (walk.deleted.length > 0 && random.chance(0.3)) return random.pick(walk.deleted);
  if (model.jobs.length === 0) return undefined;
  const first = random.pick(model.jobs).request;
  if (first.dedupeKey !== undefined && random.chance(0.4)) return { ...first, id: `again-${walk.nextNumber()}` };
  return random.chance(0.3) ? { ...first, fingerprint: 'another print' } : first;
}

/**
 * Returns a random delay. On a real clock, the delay has either certainly passed or certainly not passed by the next claim, so that the speed
 * of the machine does not matter.
 */
export function anyDelay(walk: Walk): number {
  const { random, exact, composed } = walk;
  if (!exact && !composed) return random.chance(0.8) ? random.between(1, 10) : HOUR_MS;
  const ms = random.pick([0, 1, random.between(2, 50), random.between(51, 2000), HOUR_MS, BEYOND_TIMER_LIMIT_MS]);
  return composed && ms > 0 ? untiedDelay(walk, ms) : ms;
}

/**
 * Returns a delay of at least `ms` after `from` at which no other job is due. The order of due jobs decides which of them gets a slot, so the
 * model must know that order. It cannot know it on a real clock, so there the delay outlasts the walk and only `promote` makes the job due.
 */
export function untiedDelay(walk: Walk, ms: number, from: number = walk.model.wall): number {
  if (!walk.exact) return HOUR_MS;
  let dueAt = from + ms;
  while (walk.dueTimes.has(dueAt)) dueAt++;
  walk.dueTimes.add(dueAt);
  return dueAt - from;
}

/** Returns a duration that outlasts the walk, and differs from all others by more than any clock can drift. */
export function holdDuration(walk: Walk): number {
  return (walk.random.between(1, 3) * 100_000 + walk.nextNumber()) * HOUR_MS;
}

function anyBackoff({ random, exact }: Walk): { baseMs: number; capMs: number } {
  if (!exact) return { baseMs: random.between(0, 1), capMs: 8 };
  return random.pick([
    { baseMs: 0, capMs: 0 },
    { baseMs: 5, capMs: 60_000 },
    { baseMs: 100, capMs: 150 },
    { baseMs: 1, capMs: 2 },
  ]);
}

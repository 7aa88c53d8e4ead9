import { MINUTE_MS, type FigurePart } from './figure-recorder.js';

/** A rate over a shorter time would mostly be noise. */
const MIN_PERIOD_MS = 10_000;

/** The jobs that have left each queue. Workers record only the cancellations of jobs that expired or were undone. */
type Departures = Map<string, { readonly finished: number; readonly cancelled: number }>;

export interface RecentDepartures {
  readonly minute: number;
  /** Counts from the start of `minute`, or of the minute before it. */
  readonly since: (minute: number) => Departures;
}

export function countDepartures(parts: readonly FigurePart[], first: number, current: number): Departures {
  const sums: Departures = new Map();
  // The clock of another host can be slightly ahead.
  const rows = parts.filter(({ minute }) => minute >= first && minute <= current + 1).flatMap((part) => part.rows);
  for (const { queue, done, died, expired = 0, undone = 0 } of rows) {
    const { finished = 0, cancelled = 0 } = sums.get(queue) ?? {};
    sums.set(queue, { finished: finished + done + died, cancelled: cancelled + expired + undone });
  }
  return sums;
}

/** Measures from the start of the previous minute, or from the start of the first workers if that was later. */
export function finishingRates(
  parts: readonly FigurePart[],
  now: number,
  only?: string,
): { finishedPerMinute: Map<string, number> | null; workedMs?: number } {
  const previous = Math.floor(now / MINUTE_MS) - 1;
  const worked = parts.filter(({ minute, hasWorkers }) => hasWorkers && minute >= previous);
  const from = Math.min(now, ...worked.map(({ minute, startedAt }) => startedAt ?? minute * MINUTE_MS));
  if (now - from < MIN_PERIOD_MS) return { finishedPerMinute: null };
  const queues = [...countDepartures(parts, previous, previous + 1)].filter(([queue]) => queue === (only ?? queue));
  const finishedPerMinute = new Map(queues.map(([queue, { finished }]) => [queue, finished / ((now - from) / MINUTE_MS)]));
  return { finishedPerMinute, ...(from > previous * MINUTE_MS && { workedMs: now - from }) };
}

import type { Fleet } from '@orchd/queue';
import type { RecentCounts, StorageAdapter } from '@orchd/storage/core';
import { withAllStates } from '../queues/queue-list.js';
import type { QueueDto } from '../queues/queue.dto.js';
import { arrivals, MINUTE_MS } from './backlog-trend.js';

/** Samples are rare, because counting can take six lists, or a reply with thousands of queues. */
const SAMPLE_EVERY_MS = 10_000;
const MANY_QUEUES = 1000;

interface Sample {
  readonly minute: number;
  readonly atMs: number;
  /** It is earlier than `atMs` if the counts were cached. */
  readonly countedMs: number;
  readonly counts: ReadonlyMap<string, { readonly open: number; readonly cancelled: number }>;
  /** The jobs that had already left in the sample's minute. */
  readonly left: ReadonlyMap<string, { readonly finished: number; readonly cancelled: number }>;
}

/**
 * Estimates the new jobs of each queue as those that left it, plus the growth of its unfinished jobs. Both terms are measured between the
 * same two samples, because a backlog that was drained earlier would otherwise look like new jobs.
 */
export class EnqueueRates {
  /** It is null while the rates are unknown. Queues without new jobs are left out. */
  perMinute: ReadonlyMap<string, number | null> | null = null;
  /** Whether samples cost so little that they can be taken while nobody requests the rates. */
  isCheap = true;
  /** They cover about a minute, so that a job of every minute counts once. */
  #samples: Sample[] = [];
  #sampledMs = -Infinity;

  async sample(storage: StorageAdapter, fleet: Fleet, busy: readonly QueueDto[], cached: RecentCounts | null): Promise<void> {
    const atMs = performance.now();
    if (atMs - this.#sampledMs < SAMPLE_EVERY_MS) return;
    this.#sampledMs = atMs;
    this.perMinute = null;
    const [states, { minute, since }] = await Promise.all([cached?.states ?? storage.queueStates(), fleet.departures()]);
    this.isCheap = cached !== null || (states.partial.length === 0 && states.queues.length < MANY_QUEUES);
    if (states.partial.includes('delayed')) return;
    const { queues } = withAllStates(busy, states);
    const counts = new Map(queues.map((row) => [row.queue, { open: row.ready + row.active + row.delayed, cancelled: row.cancelled }]));
    const last = { minute, atMs, countedMs: atMs - (cached?.ageMs ?? 0), counts, left: since(minute) };
    this.#samples = [...this.#samples.filter((sample) => sample.minute === minute || sample.minute === minute - 1), last];
    while (last.countedMs - (this.#samples[1]?.countedMs ?? Infinity) >= MINUTE_MS) this.#samples.shift();
    const first = this.#samples[0]!;
    if (last.countedMs - first.countedMs >= SAMPLE_EVERY_MS) this.perMinute = ratesBetween(first, { ...last, left: since(first.minute) });
  }
}

function ratesBetween(first: Sample, last: Sample): Map<string, number | null> {
  const rates = new Map<string, number | null>();
  for (const queue of new Set([...first.counts.keys(), ...last.counts.keys(), ...last.left.keys()])) {
    const left = (way: 'finished' | 'cancelled'): number =>
      (((last.left.get(queue)?.[way] ?? 0) - (first.left.get(queue)?.[way] ?? 0)) * MINUTE_MS) / (last.atMs - first.atMs);
    const growth = (jobs: 'open' | 'cancelled'): number =>
      (((last.counts.get(queue)?.[jobs] ?? 0) - (first.counts.get(queue)?.[jobs] ?? 0)) * MINUTE_MS) / (last.countedMs - first.countedMs);
    // Both numbers of cancellations are lower bounds: workers miss those of operators, and the count misses pruned jobs.
    const rate = arrivals(left('finished') + Math.max(left('cancelled'), growth('cancelled')), growth('open'));
    if (rate !== 0) rates.set(queue, rate);
  }
  return rates;
}

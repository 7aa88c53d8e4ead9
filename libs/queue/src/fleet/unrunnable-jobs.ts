// What a pool has recently lacked to run its jobs: an encryption key, or a newer version of a handler.
import { missingKeyId } from '@orchd/storage/internal';
import type { DeliveryEvent } from '../worker-pool/delivery-events.js';
import { POLICY } from '../worker-pool/policy.js';
import type { PoolSettings } from '../worker-pool/pool-options.js';
import { MISSING_KEY_TOPIC } from '../worker-pool/unreadable-jobs.js';
import { REPORTED, type MissingKey, type MissingVersion } from './process.js';

/** A released job is normally claimed again within this time after its delay. */
const MARGIN_MS = 10_000;

export function watchMissingKeys(settings: PoolSettings): () => MissingKey[] {
  return watch(settings, POLICY.settle.unrunnableBackoff.capMs, (event) => {
    const keyId = event.kind === 'warning' && event.topic === MISSING_KEY_TOPIC && missingKeyId(event.message);
    return keyId ? { queue: event.job.queue, type: event.job.type, keyId } : undefined;
  });
}

export function watchMissingVersions(settings: PoolSettings): () => MissingVersion[] {
  const withJitterMs = POLICY.newerJobDelaysMs.at(-1)! * 1.5;
  return watch(settings, withJitterMs, (event) =>
    event.kind === 'tooNew' ? { queue: event.job.queue, type: event.job.type, version: event.needed } : undefined,
  );
}

/** Returns a function that lists the distinct reports of the jobs that may still be waiting. */
function watch<Report extends object>(
  { deliveryEvents, clock }: PoolSettings,
  longestDelayMs: number,
  reportOf: (event: DeliveryEvent) => Report | undefined,
): () => Report[] {
  const seen = new Map<string, { report: Report; atMs: number }>();
  deliveryEvents.subscribe((event) => {
    const report = reportOf(event);
    if (report) seen.set(Object.values(report).join(' '), { report, atMs: clock.monoMs() });
  });
  return () => {
    for (const [name, { atMs }] of seen) if (clock.monoMs() - atMs > longestDelayMs + MARGIN_MS) seen.delete(name);
    return Array.from(seen.values(), ({ report }) => report).slice(0, REPORTED.unrunnable);
  };
}

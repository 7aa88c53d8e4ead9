import { missingKeyId } from '@orchd/storage/internal';
import { POLICY } from '../worker-pool/policy.js';
import type { PoolSettings } from '../worker-pool/pool-options.js';
import { MISSING_KEY_TOPIC } from '../worker-pool/unreadable-jobs.js';
import { REPORTED, type MissingKey } from './process.js';

/** A job that is still unreadable is normally claimed again within this time. */
const REPORT_MS = POLICY.settle.unrunnableBackoff.capMs + 10_000;

/** Returns a function that lists the keys that the pool has recently lacked. */
export function watchMissingKeys({ deliveryEvents, clock }: PoolSettings): () => MissingKey[] {
  const seen = new Map<string, { key: MissingKey; atMs: number }>();
  deliveryEvents.subscribe((event) => {
    if (event.kind !== 'warning' || event.topic !== MISSING_KEY_TOPIC) return;
    const keyId = missingKeyId(event.message);
    const { queue, type } = event.job;
    if (keyId) seen.set(`${queue} ${type} ${keyId}`, { key: { queue, type, keyId }, atMs: clock.monoMs() });
  });
  return () => {
    for (const [name, { atMs }] of seen) if (clock.monoMs() - atMs > REPORT_MS) seen.delete(name);
    return Array.from(seen.values(), ({ key }) => key).slice(0, REPORTED.missingKeys);
  };
}

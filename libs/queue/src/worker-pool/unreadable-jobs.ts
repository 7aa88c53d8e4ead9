import { backoffDelayMs, type InvalidArgumentError, type JobRecord } from '@orchd/storage/core';
import { problemOf } from '@orchd/storage/internal';
import { REPORTED, type MissingKey } from '../fleet/process.js';
import { jobLabel } from '../logging/log.js';
import { POLICY } from './policy.js';
import type { PoolSettings } from './pool-options.js';

export const MISSING_KEY_TOPIC = 'missing key';
/** A job that is still unreadable is normally claimed again within this time. */
const REPORT_MS = POLICY.settle.unrunnableBackoff.capMs + 10_000;

/** Returns a function that lists the keys that the pool has recently lacked. */
export function watchMissingKeys({ deliveryEvents, clock }: PoolSettings): () => MissingKey[] {
  const seen = new Map<string, { key: MissingKey; atMs: number }>();
  deliveryEvents.subscribe((event) => {
    if (event.kind !== 'warning' || event.topic !== MISSING_KEY_TOPIC) return;
    // An error that comes from a service has the key's id only in its message.
    const keyId = /It needs the key ([\w-]{8})\./.exec(event.message)?.[1];
    const { queue, type } = event.job;
    if (keyId) seen.set(`${queue} ${type} ${keyId}`, { key: { queue, type, keyId }, atMs: clock.monoMs() });
  });
  return () => {
    for (const [name, { atMs }] of seen) if (clock.monoMs() - atMs > REPORT_MS) seen.delete(name);
    return Array.from(seen.values(), ({ key }) => key).slice(0, REPORTED.missingKeys);
  };
}

/** Warns of a job that this process cannot decrypt, and returns the delay with which to release it. */
export function postponeUnreadable({ deliveryEvents, random }: PoolSettings, job: JobRecord, error: InvalidArgumentError): number {
  const message = `${jobLabel(job)} is released without using an attempt: ${problemOf(error)}`;
  deliveryEvents.emit({ kind: 'warning', job, topic: MISSING_KEY_TOPIC, message });
  const bounds = POLICY.settle.unrunnableBackoff;
  return Math.min(backoffDelayMs(bounds, job.releases + 1, random), bounds.capMs);
}

import { backoffDelayMs, type InvalidArgumentError, type JobRecord } from '@orchd/storage/core';
import { problemOf } from '@orchd/storage/internal';
import { jobLabel } from '../logging/log.js';
import { POLICY } from './policy.js';
import type { PoolSettings } from './pool-options.js';

export const MISSING_KEY_TOPIC = 'missing key';

/** Warns of a job that this process cannot decrypt, and returns the delay with which to release it. */
export function postponeUnreadable({ deliveryEvents, random }: PoolSettings, job: JobRecord, error: InvalidArgumentError): number {
  const message = `${jobLabel(job)} is released without using an attempt: ${problemOf(error)}`;
  deliveryEvents.emit({ kind: 'warning', job, topic: MISSING_KEY_TOPIC, message });
  const bounds = POLICY.settle.unrunnableBackoff;
  return Math.min(backoffDelayMs(bounds, job.releases + 1, random), bounds.capMs);
}

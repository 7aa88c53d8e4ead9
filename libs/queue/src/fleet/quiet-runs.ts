import type { Delivery } from '../worker-pool/delivery.js';
import type { PoolSettings } from '../worker-pool/pool-options.js';
import { REPORTED, type QuietRun } from './process.js';

/** A shorter silence is never an incident, however fast the type usually is. */
const QUIET_MS = 60_000;

/** Lists the runs whose handlers have not reported anything for a while, longest first, and updates their `longestQuietMs`. */
export function quietRuns(deliveries: readonly Delivery[], { clock }: PoolSettings): QuietRun[] {
  const nowMs = clock.monoMs();
  const runs = deliveries.flatMap((delivery): QuietRun[] => {
    const quietMs = Math.round(nowMs - delivery.heartbeatAtMs);
    const { id, queue, type } = delivery.job;
    if (delivery.isUncalled || quietMs < QUIET_MS) return [];
    delivery.longestQuietMs = Math.max(delivery.longestQuietMs, quietMs);
    return [{ id, queue, type, quietMs }];
  });
  return runs.sort((a, b) => b.quietMs - a.quietMs).slice(0, REPORTED.quietRuns);
}

import type { RateDto } from '../fleet/fleet.dto.js';
import type { QueueDto } from '../queues/queue.dto.js';
import type { Facts } from './problem.js';

/** Returns the rate limit of a queue if nothing else holds its ready jobs back: every process applies a rate, and a worker is free. */
export function limitingRate({ queue, ready, active, paused }: QueueDto, facts: Pick<Facts, 'processes' | 'settings'>): RateDto | null {
  if (paused || ready === 0) return null;
  const override = facts.settings?.find((one) => one.queue === queue)?.override;
  const served = (facts.processes ?? []).flatMap(({ state, queues }) =>
    state === 'alive' ? queues.filter((own) => own.queue === queue) : [],
  );
  const limits = served.map((own) => {
    const { workers = own.workers, rate = own.rate, max_active: maxActive = own.max_active } = override ?? {};
    return { workers, rate, maxActive };
  });
  const hasFreeWorker = active < limits.reduce((sum, { workers }) => sum + (workers ?? 0), 0);
  return hasFreeWorker && limits.every(({ rate, maxActive }) => rate && active < (maxActive ?? Infinity)) ? limits[0]!.rate : null;
}

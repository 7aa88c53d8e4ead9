import type { GroupOverrideDto } from '../queues/group.dto.js';

/**
 * Describes a group's override, or the values of one of its jobs, as in "at most 10 at a time and 60 per 1 min".
 *
 * @param period formats the period of a rate
 */
export function groupLimitsText(
  { limit, rate, keep_slot: keepSlot }: GroupOverrideDto & { readonly keep_slot?: boolean },
  period: (ms: number) => string,
): string {
  const parts: string[] = [];
  if (limit !== undefined) parts.push(`at most ${limit} ${keepSlot ? 'in progress' : 'at a time'}`);
  if (rate !== undefined) parts.push(rate === null ? 'no rate' : `${rate.jobs} per ${period(rate.per_ms)}`);
  return parts.join(' and ');
}

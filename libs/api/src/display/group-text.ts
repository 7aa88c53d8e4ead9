import type { GroupOverrideDto } from '../queues/group.dto.js';
import { exactDuration } from './limit-wording.js';

/** Describes a group's override, or the values of one of its jobs, as in "at most 10 at a time and 60 per 1 min". */
export function groupLimitsText({ limit, rate, keep_slot: keepSlot }: GroupOverrideDto & { readonly keep_slot?: boolean }): string {
  const parts: string[] = [];
  if (limit !== undefined) parts.push(`at most ${limit} ${keepSlot ? 'in progress' : 'at a time'}`);
  if (rate !== undefined) parts.push(rate === null ? 'no rate' : `${rate.jobs} per ${exactDuration(rate.per_ms)}`);
  return parts.join(' and ');
}

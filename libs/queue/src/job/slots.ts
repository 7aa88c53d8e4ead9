// Derives from a job's record whether it holds a slot of its group (R19).
import type { JobRecord } from '@orchd/storage/core';
import { DEBOUNCE_GROUP_PREFIX } from '@orchd/storage/internal';

/** Whether a delayed job is of a kind that keeps its slot once it has started. */
export function keepsSlotWhileDelayed({ group, waitsFor }: JobRecord): boolean {
  return (group?.limit === 1 || group?.keepSlot === true) && waitsFor !== 'group';
}

export function holdsSlot(job: JobRecord): boolean {
  const { state, group, waitsFor, lendsSlot, startedAt } = job;
  if (group === undefined) return false;
  if (state !== 'delayed') return state === 'ready' || state === 'active';
  if (startedAt === null) return false;
  if (waitsFor !== 'children') return keepsSlotWhileDelayed(job);
  return group.keepSlot ? !lendsSlot : group.limit === 1 && group.key.startsWith(DEBOUNCE_GROUP_PREFIX);
}

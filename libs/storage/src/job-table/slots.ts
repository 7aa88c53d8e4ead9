// Decides whether a job of a group holds a slot (R19).
import { DEBOUNCE_GROUP_PREFIX } from '../shared-rules/debounce-group.js';
import type { JobEntry } from './job-entry.js';

export function holdsSlot(entry: JobEntry): boolean {
  const { state, waitsFor } = entry;
  if (state === 'ready' || state === 'active') return true;
  if (state !== 'delayed' || waitsFor === 'group' || !keepsSlot(entry)) return false;
  const { group, lendsSlot } = entry.keys!;
  return waitsFor !== 'children' || (group!.keepSlot ? !lendsSlot : group!.key.startsWith(DEBOUNCE_GROUP_PREFIX));
}

/** Checks whether a job keeps its slot through backoffs, snoozes and waits for a signal. */
export function keepsSlot(entry: JobEntry): boolean {
  const { limit, keepSlot } = entry.keys!.group!;
  return (limit === 1 || keepSlot === true) && entry.hasStarted;
}

/** Checks whether a delayed job has to join its group's wait queue before it can become ready. */
export function needsSlot(entry: JobEntry): boolean {
  return entry.keys?.group !== undefined && !holdsSlot(entry);
}

import { DEBOUNCE_GROUP_PREFIX } from './debounce-group.js';
import type { JobRecord } from '../contract/job-record.js';

/** A parent keeps the slot of its debounce group while it waits (R19), so the group's next job must not be imported before it. */
export function followsParents({ waitsFor, group, parent }: Pick<JobRecord, 'waitsFor' | 'group' | 'parent'>): boolean {
  return waitsFor === 'group' && parent === undefined && group!.key.startsWith(DEBOUNCE_GROUP_PREFIX);
}

import type { GroupOverride } from '../contract/index.js';
import type { GroupOverrideEvent, StandaloneEntry } from './job-event.js';

/** The override of a group (R44). The same object represents it until it is deleted. */
export class OverrideEntry implements StandaloneEntry {
  segment = 0;
  recordBytes = 0;
  isDeleted = false;

  constructor(
    readonly queue: string,
    readonly key: string,
    public stored: GroupOverride,
  ) {}

  toEvent(): GroupOverrideEvent {
    return { kind: 'groupOverride', queue: this.queue, key: this.key, override: this.stored };
  }
}

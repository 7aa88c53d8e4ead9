import { DEBOUNCE_GROUP_PREFIX } from '../contract/index.js';
import type { JobEntry } from './job-entry.js';
import { HIGHEST_PRIORITY, JobList } from './job-list.js';

interface Group {
  readonly queue: string;
  readonly key: string;
  /** How many jobs hold a slot. */
  slots: number;
  /** The highest limit of any job that has held a slot. In a consistent table, `slots` never exceeds it. */
  highestLimit: number;
  /** The wait queue, with one list per priority. It is null while no job is parked, because most groups are small. */
  waiting: Map<number, JobList> | null;
}

/** Counts the slots of each group and keeps its wait queue (R17). `StateIndex` reports every change of a grouped job. */
export class GroupIndex {
  readonly #queues = new Map<string, Map<string, Group>>();
  /** The groups that may have a free slot for a parked job, or may be empty. */
  readonly #changed = new Set<Group>();
  #lastPosition = 0;

  get hasChanged(): boolean {
    return this.#changed.size > 0;
  }

  /** Returns a position after those of all parked jobs. */
  nextPosition(): number {
    return ++this.#lastPosition;
  }

  sawPosition(position: number): void {
    this.#lastPosition = Math.max(this.#lastPosition, position);
  }

  add(entry: JobEntry): void {
    if (holdsSlot(entry)) {
      const group = this.#groupOf(entry);
      group.slots++;
      group.highestLimit = Math.max(group.highestLimit, limitOf(entry));
    } else if (entry.waitsFor === 'group') {
      const group = this.#groupOf(entry);
      const waiting = (group.waiting ??= new Map<number, JobList>());
      if (!waiting.has(entry.priority)) waiting.set(entry.priority, new JobList());
      waiting.get(entry.priority)!.insertByTurn(entry);
      this.#changed.add(group);
    }
  }

  remove(entry: JobEntry): void {
    const isParked = entry.waitsFor === 'group';
    if (!isParked && !holdsSlot(entry)) return;
    const group = this.#groupOf(entry);
    this.#changed.add(group);
    if (!isParked) {
      group.slots--;
      return;
    }
    const waiting = group.waiting!;
    const list = waiting.get(entry.priority)!;
    list.remove(entry);
    if (list.first === null) waiting.delete(entry.priority);
    if (waiting.size === 0) group.waiting = null;
  }

  /** Passes each parked job that can take a slot to `admit`, in order of arrival. `admit` must make the job ready. */
  fillSlots(admit: (entry: JobEntry) => void): void {
    const eligible: JobEntry[] = [];
    for (const group of this.#changed) collectEligible(group, eligible);
    eligible.sort((a, b) => a.turn - b.turn).forEach(admit);
    for (const group of this.#changed) if (group.slots === 0 && group.waiting === null) this.#delete(group);
    this.#changed.clear();
  }

  /** Returns the last of these slot holders, as many per group as the group has beyond its highest limit. They keep their order. */
  surplusAmong(holders: readonly JobEntry[]): JobEntry[] {
    const selected = new Map<Group, number>();
    const isSurplus = (entry: JobEntry): boolean => {
      const group = this.#groupOf(entry);
      const count = selected.get(group) ?? 0;
      if (group.slots - count <= group.highestLimit) return false;
      selected.set(group, count + 1);
      return true;
    };
    return holders.toReversed().filter(isSurplus).reverse();
  }

  #groupOf({ queue, keys }: JobEntry): Group {
    const { key } = keys!.group!;
    let groups = this.#queues.get(queue);
    if (groups === undefined) this.#queues.set(queue, (groups = new Map<string, Group>()));
    let group = groups.get(key);
    if (group === undefined) groups.set(key, (group = { queue, key, slots: 0, highestLimit: 0, waiting: null }));
    return group;
  }

  #delete({ queue, key }: Group): void {
    const groups = this.#queues.get(queue)!;
    groups.delete(key);
    if (groups.size === 0) this.#queues.delete(queue);
  }
}

/**
 * Checks whether a grouped job holds a slot. With a limit of 1, it keeps the slot through backoffs and snoozes, and in a debounce group also
 * while it waits for children (R19).
 */
export function holdsSlot(entry: JobEntry): boolean {
  const { state, waitsFor } = entry;
  if (state === 'ready' || state === 'active') return true;
  if (state !== 'delayed' || limitOf(entry) !== 1 || !entry.hasStarted) return false;
  return waitsFor === undefined || (waitsFor === 'children' && entry.keys!.group!.key.startsWith(DEBOUNCE_GROUP_PREFIX));
}

/** Stops at the first job that cannot take a slot, even if later jobs have higher limits. */
function collectEligible({ slots, waiting }: Group, eligible: JobEntry[]): void {
  if (waiting === null) return;
  let taken = slots;
  for (let priority = HIGHEST_PRIORITY; priority >= 0; priority--) {
    for (let entry = waiting.get(priority)?.first ?? null; entry !== null; entry = entry.next) {
      if (taken++ >= limitOf(entry)) return;
      eligible.push(entry);
    }
  }
}

function limitOf({ keys }: JobEntry): number {
  return keys!.group!.limit;
}

import type { GroupList, GroupQuery, GroupStatus } from '../contract/index.js';
import { DEBOUNCE_GROUP_PREFIX } from '../contract/debounce-group.js';
import { GroupTime, restAfterAdmission, restAfterRefund, type HoldRequest } from './group-time.js';
import type { JobEntry } from './job-entry.js';
import type { GroupTimeEvent, JobEvent, Now, StoredGroupTime } from './job-event.js';
import { HIGHEST_PRIORITY, JobList } from './job-list.js';
import { TimerHeap } from './timer-heap.js';

/** How many groups a list examines, which takes about 15 ms. */
const LISTED_FROM = 100_000;

interface Group {
  readonly queue: string;
  readonly key: string;
  /** How many jobs hold a slot. */
  slots: number;
  /** The highest limit of any job that has held a slot. In a consistent table, `slots` never exceeds it. */
  highestLimit: number;
  /** The wait queue, with one list per priority. It is null while no job is parked, because most groups are small. */
  waiting: Map<number, JobList> | null;
  /** How many jobs are in the wait queue. */
  parked: number;
  time: GroupTime | null;
}

/** Counts the slots of each group, and keeps its wait queue and its time (R17, R36). `StateIndex` reports every change of a grouped job. */
export class GroupIndex {
  /** Called for every time that expires or is deleted. */
  onDelete: (time: GroupTime) => void = () => undefined;
  readonly #queues = new Map<string, Map<string, Group>>();
  /** The groups that may have a free slot for a parked job, or may be empty. */
  readonly #changed = new Set<Group>();
  /** It is empty until `endReplay`. */
  readonly #times = new TimerHeap<GroupTime>();
  #firstPosition = 0;
  #lastPosition = 0;

  get hasChanged(): boolean {
    return this.#changed.size > 0;
  }

  /** Returns a position after those of all parked jobs. */
  nextPosition(): number {
    return ++this.#lastPosition;
  }

  /** Returns a position before those of all parked jobs. */
  frontPosition(): number {
    return --this.#firstPosition;
  }

  sawPosition(position: number): void {
    this.#firstPosition = Math.min(this.#firstPosition, position);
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
      group.parked++;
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
    group.parked--;
    if (list.first === null) waiting.delete(entry.priority);
    if (waiting.size === 0) group.waiting = null;
  }

  /**
   * Passes each parked job that its group admits to `admit`, in order of arrival. `admit` must make the job ready. The times that the rates of
   * these jobs have moved are added to `events`.
   */
  fillSlots(now: Now, events: JobEvent[], admit: (entry: JobEntry) => void): void {
    const eligible: JobEntry[] = [];
    for (const group of this.#changed) {
      const before = group.time?.stored;
      this.#collectEligible(group, now, eligible);
      if (group.time?.stored !== before) events.push(group.time!.toEvent());
    }
    eligible.sort((a, b) => a.turn - b.turn).forEach(admit);
    for (const group of this.#changed) if (group.slots === 0 && group.waiting === null && group.time === null) this.#delete(group);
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

  // The times of groups. As in JobTable, each change is applied and then returned as an event for the journal.

  timeOf(queue: string, key: string): GroupTime | undefined {
    return this.#queues.get(queue)?.get(key)?.time ?? undefined;
  }

  times(): GroupTime[] {
    return [...this.#queues.values()].flatMap((groups) => [...groups.values()].flatMap(({ time }) => time ?? []));
  }

  admits(entry: JobEntry, now: Now): boolean {
    return !isHeld(this.#groupOf(entry), now);
  }

  /** Counts the admission of a job that has kept its slot. Returns null if the job has no rate. */
  charge(entry: JobEntry, now: Now): GroupTimeEvent | null {
    return entry.keys!.group!.rate === undefined ? null : this.#charge(this.#groupOf(entry), entry, now).toEvent();
  }

  /** Takes back the admission of a job. Returns null unless only the job's rate has set the group's time (R39). */
  refund({ queue, keys }: JobEntry, now: Now): GroupTimeEvent | null {
    if (keys?.group?.rate === undefined) return null;
    const { key, rate } = keys.group;
    const time = this.timeOf(queue, key);
    if (time?.stored.reason !== 'rate' || time.stored.keepMs !== rate.perMs) return null;
    const group = this.#ensure(queue, key);
    this.#changed.add(group);
    return this.#setTime(group, { ...time.stored, at: now.wall, restMs: restAfterRefund(time.restMs(now), rate) }, now).toEvent();
  }

  /** Returns null if nothing has changed. */
  hold(queue: string, key: string, { reason, restMs, keepMs }: HoldRequest, now: Now): GroupTimeEvent | null {
    const time = this.timeOf(queue, key);
    if (restMs + keepMs <= 0) return null;
    if (time !== undefined && time.restMs(now) >= restMs) {
      if (time.stored.reason !== 'rate' || reason === 'rate') return null;
      // The time of the rate now covers this hold too. The later expiry records that, so that no refund moves the time back (R39).
      time.stored = { ...time.stored, keepMs: time.stored.keepMs + 1 };
      return time.toEvent();
    }
    // A rate needs the time for as long as before, because every short hold would otherwise allow a new burst.
    const stored = { reason, at: now.wall, restMs, keepMs: Math.max(keepMs, time?.stored.keepMs ?? 0) };
    return this.#setTime(this.#ensure(queue, key), stored, now).toEvent();
  }

  /** Returns null if the group has no time. */
  resume(queue: string, key: string): GroupTimeEvent | null {
    const time = this.timeOf(queue, key);
    if (time === undefined) return null;
    this.#times.remove(time);
    this.#dropTime(time);
    return { kind: 'groupTime', queue, key, time: null };
  }

  /** Returns the ms until `advance` has work, or Infinity. */
  untilDue(now: Now): number {
    return (this.#times.peek()?.dueAt ?? Infinity) - now.mono;
  }

  /** Marks the groups whose time has passed for the next `fillSlots`, and deletes the times that have expired. */
  advance(now: Now): void {
    for (let time = this.#times.peek(); time !== undefined && time.dueAt <= now.mono; time = this.#times.peek()) {
      this.#times.remove(time);
      this.#changed.add(this.#ensure(time.queue, time.key));
      if (time.expiresMono <= now.mono) this.#dropTime(time);
      else this.#schedule(time, now);
    }
  }

  /** Returns the queue of each group that has a free slot for a parked job, and whose time passes by this time (R35). */
  queuesAdmittingBy(mono: number): string[] {
    return this.#times.dueBy(mono, Infinity)!.flatMap(({ queue, key }) => {
      const group = this.#ensure(queue, key);
      const head = headOf(group);
      return head !== null && group.slots < limitOf(head) ? [queue] : [];
    });
  }

  replayTime({ queue, key, time }: GroupTimeEvent): void {
    const group = this.#ensure(queue, key);
    group.time = time && new GroupTime(queue, key, time);
    this.#changed.add(group);
  }

  endReplay(now: Now): void {
    for (const time of this.times()) {
      time.restart(now);
      this.#schedule(time, now);
    }
    this.advance(now);
  }

  /** Returns the groups of a queue that have parked jobs or are paused, largest first. */
  list(queue: string, { limit, key, pausedFirst }: GroupQuery & { limit: number }, now: Now): GroupList {
    const isPaused = (group: Group): boolean => isHeld(group, now) && group.time!.stored.reason === 'paused';
    const precedes = (left: Group, right: Group): boolean => {
      if (pausedFirst && isPaused(left) !== isPaused(right)) return isPaused(left);
      return left.parked === right.parked ? left.key < right.key : left.parked > right.parked;
    };
    const groups = this.#queues.get(queue) ?? new Map<string, Group>();
    const largest: Group[] = [];
    let examined = 0;
    for (const group of key === undefined ? groups.values() : [groups.get(key)]) {
      if (++examined > LISTED_FROM) break;
      if (group === undefined || (group.parked === 0 && !isPaused(group))) continue;
      const at = largest.findLastIndex((other) => precedes(other, group)) + 1;
      if (at === limit) continue;
      largest.splice(at, 0, group);
      if (largest.length > limit) largest.pop();
    }
    return { groups: largest.map((group) => statusOf(group, now)), isPartial: examined > LISTED_FROM };
  }

  /** Stops at the first job that cannot take a slot, even if later jobs have higher limits. */
  #collectEligible(group: Group, now: Now, eligible: JobEntry[]): void {
    const { slots, waiting } = group;
    if (waiting === null) return;
    let taken = slots;
    for (let priority = HIGHEST_PRIORITY; priority >= 0; priority--) {
      for (let entry = waiting.get(priority)?.first ?? null; entry !== null; entry = entry.next) {
        if (taken++ >= limitOf(entry) || isHeld(group, now)) return;
        if (entry.keys!.group!.rate !== undefined) this.#charge(group, entry, now);
        eligible.push(entry);
      }
    }
  }

  #charge(group: Group, entry: JobEntry, now: Now): GroupTime {
    const rate = entry.keys!.group!.rate!;
    const restMs = restAfterAdmission(group.time?.restMs(now) ?? -Infinity, rate);
    return this.#setTime(group, { reason: 'rate', at: now.wall, restMs, keepMs: rate.perMs }, now);
  }

  #setTime(group: Group, stored: StoredGroupTime, now: Now): GroupTime {
    if (group.time !== null) this.#times.remove(group.time);
    const time = (group.time ??= new GroupTime(group.queue, group.key, stored));
    time.stored = stored;
    time.atMono = now.mono;
    this.#schedule(time, now);
    return time;
  }

  #schedule(time: GroupTime, now: Now): void {
    time.dueAt = time.untilMono > now.mono ? time.untilMono : time.expiresMono;
    this.#times.push(time);
  }

  #dropTime(time: GroupTime): void {
    const group = this.#ensure(time.queue, time.key);
    group.time = null;
    this.#changed.add(group);
    time.isDeleted = true;
    this.onDelete(time);
  }

  #groupOf({ queue, keys }: JobEntry): Group {
    return this.#ensure(queue, keys!.group!.key);
  }

  #ensure(queue: string, key: string): Group {
    let groups = this.#queues.get(queue);
    if (groups === undefined) this.#queues.set(queue, (groups = new Map<string, Group>()));
    let group = groups.get(key);
    if (group === undefined) groups.set(key, (group = { queue, key, slots: 0, highestLimit: 0, waiting: null, parked: 0, time: null }));
    return group;
  }

  #delete({ queue, key }: Group): void {
    const groups = this.#queues.get(queue)!;
    groups.delete(key);
    if (groups.size === 0) this.#queues.delete(queue);
  }
}

/**
 * Checks whether a grouped job holds a slot. With a limit of 1, it keeps the slot through backoffs, snoozes and waits for a signal, and in a
 * debounce group also while it waits for children (R19).
 */
export function holdsSlot(entry: JobEntry): boolean {
  const { state, waitsFor } = entry;
  if (state === 'ready' || state === 'active') return true;
  if (state !== 'delayed' || limitOf(entry) !== 1 || !entry.hasStarted) return false;
  return (
    waitsFor === undefined || waitsFor === 'signal' || (waitsFor === 'children' && entry.keys!.group!.key.startsWith(DEBOUNCE_GROUP_PREFIX))
  );
}

function isHeld({ time }: Group, now: Now): boolean {
  return time !== null && time.untilMono > now.mono;
}

function headOf({ waiting }: Group): JobEntry | null {
  return waiting === null ? null : waiting.get(Math.max(...waiting.keys()))!.first;
}

function statusOf(group: Group, now: Now): GroupStatus {
  const head = headOf(group);
  // A job that was run early still has its original run time.
  const oldestAt = head === null ? null : Math.min(head.runAt, now.wall);
  return { key: group.key, waiting: group.parked, slots: group.slots, oldestAt, hold: isHeld(group, now) ? group.time!.toHold() : null };
}

function limitOf({ keys }: JobEntry): number {
  return keys!.group!.limit;
}

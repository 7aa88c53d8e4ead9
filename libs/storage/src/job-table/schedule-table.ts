import { LIMITS, tooManySchedules } from '../contract/index.js';
import type { ScheduleChange, ScheduleQuery, ScheduleRecord } from '../contract/index.js';
import { isExtendedSchedule } from '../contract/checks/arguments.js';
import { IdIndex } from './id-index.js';
import type { ScheduleEvent, StandaloneEntry } from './job-event.js';
import { TimerHeap } from './timer-heap.js';

/** If more schedules than this are due, a page is found faster by walking the names than by sorting the due ones. */
const SORTED_DUE = 2000;

/** The same object represents a schedule from its creation to its deletion. */
class ScheduleEntry implements StandaloneEntry {
  segment = 0;
  recordBytes = 0;
  isDeleted = false;
  /** Once set, it stays set until the schedule is deleted. */
  isExtended = false;
  readonly order = 0;
  index = 0;

  constructor(public record: ScheduleRecord) {}

  get id(): string {
    return this.record.name;
  }

  get dueAt(): number {
    return this.record.dueAt ?? Infinity;
  }

  toEvent(): ScheduleEvent {
    return { kind: 'schedule', name: this.id, next: this.record, isExtended: this.isExtended };
  }
}

/** The stored schedules of one storage. As in JobTable, each change is applied and then returned as an event for the journal. */
export class ScheduleTable {
  /** Called for every schedule that is deleted. */
  onDelete: (entry: ScheduleEntry) => void = () => undefined;
  readonly #byName = new IdIndex<ScheduleEntry>();
  readonly #byDueTime = new TimerHeap<ScheduleEntry>();
  #count = 0;

  get(name: string): ScheduleEntry | undefined {
    return this.#byName.get(name);
  }

  all(): ScheduleEntry[] {
    return this.#byName.all();
  }

  /** Returns the matching schedules, sorted by name. */
  find({ name, dueBy = Infinity, after = '', limit = Infinity }: ScheduleQuery): ScheduleRecord[] {
    const found: ScheduleRecord[] = [];
    const visit = (entry: ScheduleEntry | undefined): boolean => {
      if (entry !== undefined && entry.dueAt <= dueBy && entry.id > after) found.push(entry.record);
      return found.length < limit;
    };
    if (name !== undefined) {
      visit(this.get(name));
      return found;
    }
    const due = dueBy === Infinity ? null : this.#byDueTime.dueBy(dueBy, SORTED_DUE);
    if (due === null) this.#byName.walk(after, visit);
    else due.sort((a, b) => (a.id < b.id ? -1 : 1)).every(visit);
    return found;
  }

  /** Returns null if the stored text is not the expected one. Throws `invalid_argument` if there are too many schedules. */
  change(change: ScheduleChange): ScheduleEvent | null {
    const { name, expected, next } = change;
    if ((this.get(name)?.record.text ?? null) !== expected) return null;
    if (expected === null && this.#count >= LIMITS.manySchedules) throw tooManySchedules(LIMITS.manySchedules);
    const event: ScheduleEvent = { kind: 'schedule', name, next, isExtended: isExtendedSchedule(change) };
    this.apply(event);
    return this.get(name)?.toEvent() ?? event;
  }

  apply({ name, next, isExtended = false }: ScheduleEvent): void {
    let entry = this.get(name);
    if (entry !== undefined) this.#byDueTime.remove(entry);
    if (next === null) {
      if (entry === undefined) return;
      this.#byName.remove(entry);
      this.#count--;
      entry.isDeleted = true;
      return this.onDelete(entry);
    }
    const record = { name, text: next.text, dueAt: next.dueAt };
    if (entry === undefined) {
      entry = new ScheduleEntry(record);
      this.#byName.add(entry);
      this.#count++;
    }
    entry.record = record;
    entry.isExtended ||= isExtended;
    this.#byDueTime.push(entry);
  }
}

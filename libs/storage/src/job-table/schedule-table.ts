import { LIMITS, tooManySchedules, type ScheduleChange, type ScheduleQuery, type ScheduleRecord } from '../contract/index.js';
import type { ScheduleEvent, StandaloneEntry } from './job-event.js';

/** The same object represents a schedule from its creation to its deletion. */
class ScheduleEntry implements StandaloneEntry {
  segment = 0;
  recordBytes = 0;
  isDeleted = false;

  constructor(public record: ScheduleRecord) {}

  toEvent(): ScheduleEvent {
    return { kind: 'schedule', name: this.record.name, next: this.record };
  }
}

/** The stored schedules of one storage. As in JobTable, each change is applied and then returned as an event for the journal. */
export class ScheduleTable {
  /** Called for every schedule that is deleted. */
  onDelete: (entry: ScheduleEntry) => void = () => undefined;
  readonly #entries = new Map<string, ScheduleEntry>();

  get(name: string): ScheduleEntry | undefined {
    return this.#entries.get(name);
  }

  all(): Iterable<ScheduleEntry> {
    return this.#entries.values();
  }

  find({ name, dueBy }: ScheduleQuery): ScheduleRecord[] {
    const found: ScheduleRecord[] = [];
    for (const entry of name === undefined ? this.all() : [this.get(name)]) {
      if (entry !== undefined && (entry.record.dueAt ?? Infinity) <= (dueBy ?? Infinity)) found.push(entry.record);
    }
    return found;
  }

  /** Returns null if the stored text is not the expected one. Throws `invalid_argument` if there are too many schedules. */
  change({ name, expected, next }: ScheduleChange): ScheduleEvent | null {
    if ((this.get(name)?.record.text ?? null) !== expected) return null;
    if (expected === null && this.#entries.size >= LIMITS.schedules) throw tooManySchedules();
    const event: ScheduleEvent = { kind: 'schedule', name, next };
    this.apply(event);
    return event;
  }

  apply({ name, next }: ScheduleEvent): void {
    const entry = this.get(name);
    if (next === null) {
      if (entry === undefined) return;
      this.#entries.delete(name);
      entry.isDeleted = true;
      return this.onDelete(entry);
    }
    const record = { name, text: next.text, dueAt: next.dueAt };
    if (entry === undefined) this.#entries.set(name, new ScheduleEntry(record));
    else entry.record = record;
  }
}

import type { JobEntry } from './job-entry.js';

export const HIGHEST_PRIORITY = 9;

/** A queue from which any job can be removed in constant time. The links are in the entries, so a job is in at most one list. */
export class JobList {
  first: JobEntry | null = null;
  length = 0;
  last: JobEntry | null = null;

  push(entry: JobEntry): void {
    entry.previous = this.last;
    if (this.last === null) this.first = entry;
    else this.last.next = entry;
    this.last = entry;
    this.length++;
  }

  /** Keeps the list ordered by turn. Nearly every job belongs at the end or the front, and needs no search. */
  insertByTurn(entry: JobEntry): void {
    let next = this.last;
    if (next === null || next.turn <= entry.turn) return this.push(entry);
    if (entry.turn < this.first!.turn) next = this.first!;
    while (next.previous !== null && next.previous.turn > entry.turn) next = next.previous;
    entry.previous = next.previous;
    entry.next = next;
    if (next.previous === null) this.first = entry;
    else next.previous.next = entry;
    next.previous = entry;
    this.length++;
  }

  remove(entry: JobEntry): void {
    const { previous, next } = entry;
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
    entry.previous = entry.next = null;
    this.length--;
  }
}

/** A list of finished jobs, which also finds the oldest job of some queues without passing the same jobs of other queues twice. */
export class FinishedList extends JobList {
  /** For each search, a job before which no job matches. */
  readonly #positions = new Map<string, JobEntry>();

  /** @param key identifies the search. `matches` must give the same answers for it until `resetSearches` is called. */
  oldest(key: string, matches: (entry: JobEntry) => boolean): JobEntry | null {
    let entry = this.#positions.get(key) ?? this.first;
    while (entry !== null && !matches(entry)) entry = entry.next;
    if (this.last !== null) this.#positions.set(key, entry ?? this.last);
    return entry;
  }

  resetSearches(): void {
    this.#positions.clear();
  }

  override remove(entry: JobEntry): void {
    const neighbor = entry.next ?? entry.previous;
    if (neighbor === null) this.resetSearches();
    else for (const [key, position] of this.#positions) if (position === entry) this.#positions.set(key, neighbor);
    super.remove(entry);
  }
}

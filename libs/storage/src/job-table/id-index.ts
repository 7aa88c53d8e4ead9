const CHUNK = 512;

interface Identified {
  readonly id: string;
}

interface Chunk<T> {
  /** The lowest id that belongs in this chunk. */
  from: string;
  /** The highest id that this chunk has held. */
  last: string;
  entries: Map<string, T>;
  /** True if `entries` is ordered by id. */
  isSorted: boolean;
}

/**
 * Jobs or saved values by id, in chunks of at most 512, so that a page of a list can start anywhere. New ids (UUIDv7) go into the last chunk, so jobs
 * that arrived together are close in memory. A single Map would block the event loop for 100 ms when it grows at a million jobs.
 */
export class IdIndex<T extends Identified> {
  readonly #chunks: Chunk<T>[] = [];
  /** The chunk that the last search found. */
  #recent = 0;

  get isEmpty(): boolean {
    return this.#chunks.length === 0;
  }

  get(id: string): T | undefined {
    return this.#chunks[this.#chunkOf(id)]?.entries.get(id);
  }

  /** The id must not be in the index yet. */
  add(entry: T): void {
    const { id } = entry;
    const at = this.#chunkOf(id);
    const chunk = this.#chunks[at];
    if (chunk === undefined) {
      this.#chunks.push(newChunk('', [entry]));
    } else if (id > chunk.last && at === this.#chunks.length - 1 && chunk.entries.size === CHUNK) {
      this.#chunks.push(newChunk(id, [entry]));
    } else {
      chunk.entries.set(id, entry);
      if (id > chunk.last) chunk.last = id;
      else chunk.isSorted = false;
      if (chunk.entries.size > CHUNK) this.#split(at);
    }
  }

  remove({ id }: T): void {
    const at = this.#chunkOf(id);
    const chunk = this.#chunks[at];
    if (!chunk?.entries.delete(id) || chunk.entries.size > 0) return;
    this.#chunks.splice(at, 1);
    if (at === 0 && this.#chunks[0]) this.#chunks[0].from = '';
  }

  /** Returns the entries in no particular order. Chunks are sorted only for a walk. */
  all(): T[] {
    const entries: T[] = [];
    for (const chunk of this.#chunks) for (const entry of chunk.entries.values()) entries.push(entry);
    return entries;
  }

  /** Visits the entries after the id `after` (or all) in ascending order, until `visit` returns false. It must not change the index. */
  walk(after: string | null, visit: (entry: T) => boolean): void {
    const start = after === null ? 0 : this.#chunkOf(after);
    for (let at = Math.max(0, start); at < this.#chunks.length; at++) {
      for (const entry of sorted(this.#chunks[at]!)) {
        const isAfter = after === null || at > start || entry.id > after;
        if (isAfter && !visit(entry)) return;
      }
    }
  }

  /** Like `walk`, but in descending order from the id `before` (or from the last entry, if it is null). */
  walkDown(before: string | null, visit: (entry: T) => boolean): void {
    const start = before === null ? this.#chunks.length - 1 : this.#chunkOf(before);
    for (let at = start; at >= 0; at--) {
      for (const entry of [...sorted(this.#chunks[at]!)].reverse()) {
        const isBefore = before === null || at < start || entry.id < before;
        if (isBefore && !visit(entry)) return;
      }
    }
  }

  /** Returns the index of the last chunk that starts at or below `id`, or -1 if there is none. */
  #chunkOf(id: string): number {
    const chunks = this.#chunks;
    const end = chunks.length - 1;
    if (end <= 0 || chunks[end]!.from <= id) return end;
    const recent = this.#recent;
    if (recent < end && chunks[recent]!.from <= id && id < chunks[recent + 1]!.from) return recent;
    let low = 0;
    let high = end;
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if (chunks[middle]!.from <= id) low = middle;
      else high = middle;
    }
    return (this.#recent = low);
  }

  #split(at: number): void {
    const entries = [...sorted(this.#chunks[at]!)];
    const upper = entries.splice(CHUNK / 2);
    this.#chunks.splice(at, 1, newChunk(this.#chunks[at]!.from, entries), newChunk(upper[0]!.id, upper));
  }
}

/** @param entries At least one entry, in ascending order of ids. */
function newChunk<T extends Identified>(from: string, entries: readonly T[]): Chunk<T> {
  return { from, last: entries.at(-1)!.id, entries: new Map(entries.map((entry) => [entry.id, entry])), isSorted: true };
}

function sorted<T>(chunk: Chunk<T>): Iterable<T> {
  if (!chunk.isSorted) {
    chunk.entries = new Map([...chunk.entries].sort(([a], [b]) => (a < b ? -1 : 1)));
    chunk.isSorted = true;
  }
  return chunk.entries.values();
}

/** Remembers the last few ids. Adding one costs a single assignment, because it happens for every job. */
export class RecentIds {
  readonly #ids: string[] = [];
  #next = 0;

  constructor(private readonly capacity: number) {}

  add(id: string): void {
    this.#ids[this.#next] = id;
    this.#next = (this.#next + 1) % this.capacity;
  }

  has(id: string): boolean {
    return this.#ids.includes(id);
  }
}

/** Remembers the last few ids, each with a time. Adding one costs two assignments, because it happens for every job. */
export class RecentIds {
  readonly #ids: string[] = [];
  readonly #times: number[] = [];
  #last = -1;

  constructor(private readonly capacity: number) {}

  add(id: string, atMs = 0): void {
    this.#last = (this.#last + 1) % this.capacity;
    this.#ids[this.#last] = id;
    this.#times[this.#last] = atMs;
  }

  /** The time with which the id was last added, or undefined if it is not among the recent ones. */
  timeOf(id: string): number | undefined {
    const index = this.#ids.lastIndexOf(id, this.#last);
    return this.#times[index >= 0 ? index : this.#ids.lastIndexOf(id)];
  }

  delete(id: string): void {
    for (let index = this.#ids.indexOf(id); index >= 0; index = this.#ids.indexOf(id, index + 1)) this.#ids[index] = '';
  }

  has(id: string): boolean {
    return this.#ids.includes(id);
  }
}

/** The holders of slots that an action has passed, and has to return to. */
interface Holders {
  /** They count toward the action's limit. */
  readonly count: number;
  /** The storage's cursor before the first of them. */
  readonly cursor: string;
  readonly lastId: string;
}

/** Describes the next page of a bulk action. */
export interface NextPage {
  /** The storage's cursor, which is empty for the first page. */
  readonly cursor: string;
  /** How many jobs the page may change. */
  readonly limit: number;
  /** Present if the page returns to the holders. */
  readonly lastHolder?: string;
}

/** The first part is absent if only the holders are left. An id cannot contain a tilde. */
const WITH_HOLDERS = /^([^~]+)?~(\d+)~([^~]*)~([^~]+)$/;

/**
 * How far a bulk action has come. It visits the jobs in the order of their ids, and then returns to the holders of slots that it has passed.
 * The cursor contains the whole position, so another call or process can continue the action without freeing a slot too early.
 */
export class BulkPosition {
  /** The storage's cursor, or null after its last page. */
  #cursor: string | null;
  #holders: Holders | null = null;

  constructor(cursor: string) {
    const parts = WITH_HOLDERS.exec(cursor);
    this.#cursor = parts ? (parts[1] ?? null) : cursor;
    if (parts) this.#holders = { count: Number(parts[2]), cursor: parts[3]!, lastId: parts[4]! };
  }

  /** Null if the action is complete. */
  get cursor(): string | null {
    if (this.#holders === null) return this.#cursor;
    const { count, cursor, lastId } = this.#holders;
    return [this.#cursor ?? '', count, cursor, lastId].join('~');
  }

  /** @param room how many more jobs the action may change */
  next(room: number): NextPage {
    const holders = this.#holders;
    if (holders && (this.#cursor === null || room <= holders.count))
      return { cursor: holders.cursor, limit: room, lastHolder: holders.lastId };
    return { cursor: this.#cursor!, limit: room - (holders?.count ?? 0) };
  }

  /**
   * @param cursor the storage's cursor after the page
   * @param passed the ids of the holders that the page has left for later, in ascending order
   */
  advance(page: NextPage, cursor: string | null, passed: readonly string[]): void {
    const holders = this.#holders;
    if (page.lastHolder !== undefined) {
      this.#holders = cursor === null || cursor >= page.lastHolder ? null : { ...holders!, cursor };
      return;
    }
    this.#cursor = cursor;
    if (passed.length === 0) return;
    this.#holders = { count: (holders?.count ?? 0) + passed.length, cursor: holders?.cursor ?? page.cursor, lastId: passed.at(-1)! };
  }
}

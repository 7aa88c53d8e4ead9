import type { Clock } from '../../../contract/index.js';
import type { Run } from '../connection/postgres-connections.js';
import { OLD_SNAPSHOT_MS } from '../connection/server-state.sql.js';
import { HEADS, WRITERS } from './bookmarks.sql.js';

/** Where the scans of the indexes that all queues share start. No live row lies before its bookmark. */
export interface IndexBookmarks {
  /** A `run_at`. */
  readonly delayed: number;
  /** The id of a hint. */
  readonly hint: number;
  /** This bookmark and the next are turns. */
  readonly finished: number;
  readonly dead: number;
  /** Every active job has one of these epochs, or an epoch that is greater than the last one. */
  readonly active: readonly number[];
}

/** The tick of the first ready job, by type and level. A level is a priority and a rank (see ranks.sql.ts). */
export type Heads = Readonly<Record<string, Readonly<Record<string, number>>>>;

/** Where the scans of one queue's ready jobs start. */
interface QueueBookmarks {
  /** The bookmark of every type and level that has no head. */
  readonly floor: number;
  /** The heads before the floor. A type stays listed after its last job, so that claims keep skipping its dead entries. */
  readonly heads: Heads;
}

interface HeadsRow extends Readonly<Record<'delayed' | 'hint' | 'finished' | 'dead', number | null>> {
  readonly epochs: string;
}

const NO_BOOKMARKS: IndexBookmarks = { delayed: 0, hint: 0, finished: 0, dead: 0, active: [0] };
const NO_QUEUE_BOOKMARKS: QueueBookmarks = { floor: 0, heads: {} };

/** How long bookmarks are used before they are moved forward. */
const REFRESH_MS = 100;
/** A refresh reads every active job, so it happens less often if there are thousands of them. */
const REFRESH_MS_PER_ACTIVE_JOB = 0.1;
/** How long an open transaction holds the bookmarks of jobs back. Jobs that it commits later are found by moving the bookmarks back. */
const PATIENCE_MS = 1000;
/** A function may read the clock in an earlier statement than the one that locks the job table. */
const CLOCK_MARGIN_MS = 100;
/** Full scans find the rows that follow no rule, such as imported or manually edited ones. They get rarer as they get more expensive. */
const FULL_SCAN = { minIntervalMs: 60_000, shareOfSnapshotAge: 0.1 };

/**
 * While an old snapshot exists, PostgreSQL must keep the index entries of all jobs that have moved on, and a scan from the start of an
 * index visits each of them. This class remembers how far each index is known to be dead, so that scans can start there (ADR 0040).
 *
 * A bookmark never passes a live row or the write horizon. Every row that enters an index has a new turn, epoch or due time, so it lies
 * after both.
 */
export class Bookmarks {
  readonly #horizon = new WriteHorizon(PATIENCE_MS);
  /** A hint must never be overtaken, or an older request for a unique key would replace a newer one (R25). */
  readonly #hintHorizon = new WriteHorizon(Infinity);
  #bookmarks = NO_BOOKMARKS;
  readonly #queues = new Map<string, QueueBookmarks>();
  /** Increases when the bookmarks are moved back, which invalidates the heads that running claims will report. */
  #rewinds = 0;
  #refreshing: Promise<void> | null = null;
  #refreshedMs = -Infinity;
  #fullScanMs = -Infinity;

  constructor(
    private readonly run: Run,
    private readonly clock: Clock,
    private readonly snapshotAgeMs: () => number,
  ) {}

  get #isNeeded(): boolean {
    return this.snapshotAgeMs() >= OLD_SNAPSHOT_MS;
  }

  /** Without an old snapshot, the bookmarks are the starts of the indexes. */
  get latest(): IndexBookmarks {
    return this.#isNeeded ? this.#bookmarks : NO_BOOKMARKS;
  }

  /** Moves the bookmarks forward if they are needed and older than `maxAgeMs`, and resolves with them. */
  async refresh(maxAgeMs = REFRESH_MS): Promise<IndexBookmarks> {
    const intervalMs = Math.max(maxAgeMs, this.#bookmarks.active.length * REFRESH_MS_PER_ACTIVE_JOB);
    if (this.#isNeeded && this.clock.monoMs() - this.#refreshedMs >= intervalMs)
      await (this.#refreshing ??= this.#move().finally(() => (this.#refreshing = null)));
    return this.latest;
  }

  /** Returns null unless there is an old snapshot. Call `advance` with the heads that a statement has found from these bookmarks. */
  ofQueue(queue: string): (QueueBookmarks & { readonly advance: (heads: Heads) => void }) | null {
    if (!this.#isNeeded) return null;
    const bookmarks = this.#queues.get(queue) ?? NO_QUEUE_BOOKMARKS;
    const { tick } = this.#horizon.point;
    const rewinds = this.#rewinds;
    const advance = (heads: Heads): void => {
      if (rewinds === this.#rewinds) this.#queues.set(queue, cutAt(tick, heads));
    };
    return { ...bookmarks, advance };
  }

  /** The tick from which a poll looks for new jobs, or null if only a claim can tell whether the queue has jobs. */
  pollFrom(queue: string): number | null {
    if (!this.#isNeeded) return 0;
    const bookmarks = this.#queues.get(queue);
    return bookmarks && Object.values(bookmarks.heads).every((turns) => Object.keys(turns).length === 0) ? bookmarks.floor : null;
  }

  async #move(): Promise<void> {
    const nowMs = this.clock.monoMs();
    const sample = (await this.run<WritersRow>(WRITERS))[0]!;
    const appearedAfter = this.#horizon.advance(sample);
    this.#hintHorizon.advance({ ...sample, writers: sample.hint_writers });
    if (appearedAfter !== null) this.#rewind(appearedAfter);
    if (nowMs - this.#fullScanMs >= Math.max(FULL_SCAN.minIntervalMs, this.snapshotAgeMs() * FULL_SCAN.shareOfSnapshotAge)) {
      this.#fullScanMs = nowMs;
      this.#rewinds++;
      this.#bookmarks = NO_BOOKMARKS;
      this.#queues.clear();
    }
    const { delayed, hint, finished, dead, active } = this.#bookmarks;
    const heads = (await this.run<HeadsRow>(HEADS, [delayed, hint, finished, dead, active]))[0]!;
    const { point } = this.#horizon;
    const epochs = [...(JSON.parse(heads.epochs) as number[]), point.tick];
    this.#bookmarks = bookmarksBefore(point, { ...heads, hint: Math.min(heads.hint ?? Infinity, this.#hintHorizon.point.tick) }, epochs);
    this.#refreshedMs = this.clock.monoMs();
  }

  #rewind(point: Point): void {
    this.#rewinds++;
    this.#bookmarks = bookmarksBefore(point, this.#bookmarks, this.#bookmarks.active);
    for (const [queue, { floor, heads }] of this.#queues) this.#queues.set(queue, cutAt(Math.min(floor, point.tick), heads));
  }
}

function bookmarksBefore({ tick, at }: Point, heads: Omit<HeadsRow, 'epochs'>, epochs: readonly number[]): IndexBookmarks {
  const lastEpoch = Math.min(epochs.at(-1)!, tick);
  return {
    delayed: Math.min(heads.delayed ?? Infinity, at - CLOCK_MARGIN_MS),
    hint: Math.min(heads.hint ?? Infinity, tick),
    finished: Math.min(heads.finished ?? Infinity, tick),
    dead: Math.min(heads.dead ?? Infinity, tick),
    active: [...epochs.filter((epoch) => epoch < lastEpoch), lastEpoch],
  };
}

function cutAt(floor: number, heads: Heads): QueueBookmarks {
  const before = (turns: Heads[string]): Heads[string] => Object.fromEntries(Object.entries(turns).filter(([, turn]) => turn < floor));
  return { floor, heads: Object.fromEntries(Object.entries(heads).map(([type, turns]) => [type, before(turns)])) };
}

/** A value of the sequence `tick`, and the server's time when it was read. */
interface Point {
  readonly tick: number;
  readonly at: number;
}

/** A result of the statement `WRITERS`. */
interface WritersRow extends Point {
  readonly server: string;
  readonly writers: readonly string[];
  /** The transactions that have written hints. */
  readonly hint_writers: readonly string[];
}

interface Writer {
  /** The transaction writes nothing that lies before this point. */
  readonly after: Point;
  readonly seenAt: number;
}

const START: Point = { tick: 0, at: 0 };

/** Tracks the point before which no transaction can still commit a job, from consecutive lists of the transactions that are writing. */
class WriteHorizon {
  /** Everything before this point is visible to the next statement, except for the changes of overdue transactions. */
  point = START;
  #sampled = START;
  #server: string | null = null;
  #writers = new Map<string, Writer>();
  #overdue = new Map<string, Writer>();

  /** @param patienceMs A transaction that stays open for longer is overdue, and stops holding the horizon back. */
  constructor(private readonly patienceMs: number) {}

  /** Returns a point if rows may have appeared behind the horizon. They all lie after that point. */
  advance({ tick, at, server, writers }: Omit<WritersRow, 'hint_writers'>): Point | null {
    // After a failover, jobs that had already been claimed may be ready again.
    const hasJumped = server !== this.#server || at < this.#sampled.at;
    const known = new Map(hasJumped ? [] : [...this.#writers, ...this.#overdue]);
    const finished = [...this.#overdue].filter(([id]) => !writers.includes(id)).map(([, { after }]) => after);
    const previous = hasJumped ? START : this.#sampled;
    // A prepared transaction may be any earlier writer under a new id.
    const beforeAll = earliest([previous, ...Array.from(known.values(), ({ after }) => after)]);
    this.#writers = new Map();
    this.#overdue = new Map();
    for (const id of writers) {
      const writer = known.get(id) ?? { after: id.startsWith('prepared') ? beforeAll : previous, seenAt: at };
      (at - writer.seenAt > this.patienceMs ? this.#overdue : this.#writers).set(id, writer);
    }
    this.#server = server;
    this.#sampled = { tick, at };
    this.point = earliest([this.#sampled, ...Array.from(this.#writers.values(), ({ after }) => after)]);
    if (hasJumped) return START;
    return finished.length > 0 ? earliest(finished) : null;
  }
}

function earliest(points: readonly Point[]): Point {
  return points.reduce((first, point) => (point.at < first.at || point.tick < first.tick ? point : first));
}

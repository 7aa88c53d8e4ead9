// The part of an export that Redis and PostgreSQL share. Its memory depends on the largest jobs, but not on the number of jobs.
import { followsParents } from '../shared-rules/export-order.js';
import { LIMITS, OrchdError } from '../contract/index.js';
import type { CheckedSignalQuery, MovedJob, SavedKind, SavedValue, StorageAdapter, StoredSignal } from '../contract/index.js';

/** A job that lacks its `saved` and `signals`, and which of them it has. */
export interface StoredJob {
  readonly job: MovedJob;
  readonly has: readonly ('steps' | 'outcomes' | 'signals')[];
}

/** `parked` jobs wait for their group, and are not among the `delayed` ones. */
export type Section = 'ready' | 'delayed' | 'finished' | 'parked';

export interface JobSource {
  /** Yields the ids of a section, in the order in which its jobs would leave their state. Ids of other jobs are ignored. */
  ids(section: Section): AsyncIterable<string>;
  /** Reads the first of these jobs, and as many of the next as fit into a reply. A missing job is null. */
  read(ids: readonly string[]): Promise<(StoredJob | null)[]>;
}

/** Unlike the public method, this keeps the keys that clients have generated. */
type ReadSignals = (id: string, query: CheckedSignalQuery) => Promise<StoredSignal[]>;

const IDS_PER_READ = 250;
/** How many jobs have their saved values in memory at once. */
const COMPLETED_AT_ONCE = 8;

/** Yields the jobs of a server in the order that `JobExport` requires. */
export class ServerExport implements AsyncIterable<MovedJob> {
  constructor(
    private readonly storage: StorageAdapter,
    private readonly source: JobSource,
    private readonly readSignals: ReadSignals,
  ) {}

  async *[Symbol.asyncIterator](): AsyncGenerator<MovedJob> {
    for await (const batch of batches(this.#inOrder(), COMPLETED_AT_ONCE))
      yield* await Promise.all(batch.map((job) => this.#complete(job)));
  }

  async *#inOrder(): AsyncGenerator<StoredJob> {
    const postponed = new Set<Section>();
    for (const section of ['ready', 'delayed', 'finished', 'parked'] as const) {
      for await (const stored of this.#read(this.source.ids(section))) {
        if (sectionOf(stored.job) !== section) continue;
        if (stored.job.waitsFor === 'children' || followsParents(stored.job)) postponed.add(section);
        else yield stored;
      }
    }
    for (const section of postponed) {
      for await (const stored of this.#read(this.source.ids(section))) {
        if (sectionOf(stored.job) !== section) continue;
        if (followsParents(stored.job)) yield stored;
        else if (stored.job.waitsFor === 'children' && !(await this.#hasWaitingParent(stored.job))) yield* this.#childrenFirst(stored);
      }
    }
  }

  async #hasWaitingParent({ parent, parentCreatedAt }: MovedJob): Promise<boolean> {
    const [found] = parent === undefined ? [] : await this.source.read([parent]);
    return found?.job.waitsFor === 'children' && found.job.createdAt === parentCreatedAt;
  }

  /** Yields a tree of waiting parents from the bottom up. Recursion would overflow the stack on a long chain. */
  async *#childrenFirst(root: StoredJob): AsyncGenerator<StoredJob> {
    const visit = (parent: StoredJob) => ({ parent, children: this.#read(this.#delayedChildren(parent.job.id)) });
    for (const path = [visit(root)]; path.length > 0;) {
      const child = await path.at(-1)!.children.next();
      if (child.done) yield path.pop()!.parent;
      else if (child.value.job.waitsFor === 'children') path.push(visit(child.value));
    }
  }

  async *#delayedChildren(id: string): AsyncGenerator<string> {
    for await (const { name, state } of this.#saved(id, 'open')) if (state === 'delayed') yield name;
  }

  async *#read(ids: AsyncIterable<string>): AsyncGenerator<StoredJob> {
    for await (const batch of batches(ids, IDS_PER_READ)) {
      while (batch.length > 0) {
        const jobs = await this.source.read(batch);
        batch.splice(0, jobs.length);
        yield* jobs.filter((job) => job !== null);
      }
    }
  }

  async #complete({ job, has }: StoredJob): Promise<MovedJob> {
    if (has.length === 0) return job;
    const saved: SavedValue[] = [];
    for (const kind of has) if (kind !== 'signals') for await (const value of this.#saved(job.id, kind)) saved.push(value);
    // Concurrent transactions can store more signals than the limit allows.
    const signals = has.includes('signals') && (await this.readSignals(job.id, { except: [], brief: false, limit: 2 * LIMITS.signals }));
    return { ...job, ...(saved.length > 0 && { saved }), ...(signals && { signals }) };
  }

  async *#saved(id: string, of: SavedKind): AsyncGenerator<SavedValue> {
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = await this.storage.saved(id, { of, cursor, limit: LIMITS.list });
      yield* page.values;
      cursor = page.nextCursor;
    }
  }
}

function sectionOf({ id, state, waitsFor }: MovedJob): Section {
  if (state === 'active') throw new OrchdError('storage_locked', `a worker has claimed job ${id}. Stop it, and run the command again`);
  if (waitsFor === 'group') return 'parked';
  return state === 'ready' || state === 'delayed' ? state : 'finished';
}

/** Yields full batches, and then the rest unless it is empty. */
export async function* batches<T>(
  items: AsyncIterable<T> | Iterable<T>,
  capacity: number,
  weigh: (item: T) => number = () => 1,
): AsyncGenerator<T[]> {
  const batch: T[] = [];
  let weight = 0;
  for await (const item of items) {
    batch.push(item);
    weight += weigh(item);
    if (weight < capacity) continue;
    yield batch.splice(0);
    weight = 0;
  }
  if (batch.length > 0) yield batch;
}

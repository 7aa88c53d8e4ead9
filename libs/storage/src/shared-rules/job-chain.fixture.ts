import type { JobRecord, NewJob, StorageAdapter, Transaction } from '../contract/index.js';

const HOUR_MS = 3_600_000;
const kept = (key: string): NewJob['group'] => ({ key, limit: 2, keepSlot: true });

/**
 * A chain starts with a job that keeps a slot in the group `root`. Each running link adds the next link and a part, which is in a group.
 */
export interface ChainShape {
  readonly part: (depth: number) => NewJob['group'];
  readonly link?: (depth: number) => NewJob['group'];
  readonly deletesSecondLink?: true;
}

export const CHAIN_SHAPES = Object.entries<ChainShape>({
  'in a group without an ancestor': { part: () => ({ key: 'api', limit: 5 }) },
  'each in a new group': { part: (depth) => kept(`tenant-${depth}`) },
  'in the group of the root': { part: () => kept('root') },
  'in the group of a root that a deletion has cut off': { part: () => kept('root'), deletesSecondLink: true },
  'below links that alternate between groups': { part: () => kept('api'), link: (depth) => kept(depth % 2 === 0 ? 'even' : 'odd') },
});

/** A long chain of parents and children in a queue of its own, for tests of what the search for lenders costs (R19). */
export class JobChain {
  #last!: JobRecord;

  private constructor(
    private readonly adapter: StorageAdapter,
    private readonly shape: ChainShape,
    private depth: number,
    private readonly queue = `chain-${depth}`,
  ) {}

  /** Stores `depth` ancestors at once, and then lets the chain grow until the storage has had to search all of them. */
  static async start(adapter: StorageAdapter, shape: ChainShape, depth: number): Promise<JobChain> {
    const chain = new JobChain(adapter, shape, depth);
    const [root, ...links] = Array.from({ length: depth }, (_, above): NewJob => ({ ...chain.#link(above), delayMs: HOUR_MS }));
    await adapter.enqueue([{ ...root!, parent: undefined, group: kept('root') }, ...links, chain.#link(depth)]);
    if (shape.deletesSecondLink) await adapter.deleteJob(links[0]!.id!);
    await chain.#claim();
    await chain.grow(1);
    return chain;
  }

  async grow(links: number): Promise<void> {
    for (let added = 0; added < links; added++) {
      await this.addChildren();
      await this.adapter.ack(this.#last);
      this.depth++;
      await this.#claim();
    }
  }

  async addChildren(transaction?: Transaction): Promise<void> {
    const link = this.#link(this.depth + 1);
    const part: NewJob = { ...link, id: undefined, group: this.shape.part(this.depth), delayMs: HOUR_MS };
    await this.adapter.enqueue([link, part], { lease: this.#last, transaction });
  }

  #link(depth: number): NewJob {
    const { queue, shape } = this;
    return { id: `${queue}.${depth}`, parent: `${queue}.${depth - 1}`, queue, type: 'link', payload: '', group: shape.link?.(depth) };
  }

  async #claim(): Promise<void> {
    this.#last = (await this.adapter.claim({ queue: this.queue, limit: 1, owner: 'spec', leaseMs: HOUR_MS }))[0]!;
  }
}

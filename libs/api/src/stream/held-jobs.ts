import type { ExtendOutcome, ExtendRequest, JobRecord, Lease, StorageAdapter } from '@orchd/storage/core';
import type { CallName } from '@orchd/storage/internal';

interface Held {
  readonly epoch: number;
  /** It is unknown if the job was claimed through another process. */
  readonly queue: string | undefined;
  readonly connection: symbol;
}

/** The leases of a worker that dies are never settled, so the oldest ones are dropped. */
const MAX_LEASES = 100_000;
const UNKNOWN_HOLDER_MS = 60_000;
const SETTLES: ReadonlySet<CallName> = new Set(['ack', 'nack', 'release', 'requeue']);

/** The jobs that the connections of one token have claimed or extended, and have not settled. */
export class HeldJobs {
  readonly #leases = new Map<string, Held>();

  /** @param sinceMs When this process opened the storage, in epoch ms. */
  constructor(
    private readonly storage: StorageAdapter,
    private readonly sinceMs: number,
  ) {}

  /** Runs a call, and notes the leases that it starts or finishes. */
  track(connection: symbol, name: CallName, [first]: readonly unknown[], run: () => Promise<unknown>): Promise<unknown> {
    if (SETTLES.has(name)) this.#leases.delete((first as Lease).id);
    if (name !== 'claim' && name !== 'extend') return run();
    return run().then((result) => {
      if (name === 'claim') for (const job of result as JobRecord[]) this.#add(job, job.queue, connection);
      else {
        const extended = (first as ExtendRequest[]).filter((_, i) => (result as ExtendOutcome[])[i] !== 'lost');
        for (const { lease } of extended) this.#add(lease, this.#leases.get(lease.id)?.queue, connection);
      }
      return result;
    });
  }

  /** Returns true if this connection has an unsettled job of the queue, as far as that is known without asking the storage. */
  isWorking(connection: symbol, queue: string): boolean {
    for (const held of this.#leases.values()) if (held.connection === connection && held.queue === queue) return true;
    return false;
  }

  /** Resolves with true if the token holds the current lease of the job. */
  async holds(id: string): Promise<boolean> {
    const held = this.#leases.get(id);
    const job = held && (await this.storage.get(id));
    return job?.state === 'active' && job.epoch === held!.epoch;
  }

  /** Resolves with true if the token holds a job of the queue. The first read starts immediately, before a release that follows the call. */
  async holdsJobOf(queue: string): Promise<boolean> {
    const candidates = [...this.#leases].filter(([, held]) => (held.queue ?? queue) === queue);
    for (const [id, held] of candidates.reverse()) {
      const job = await this.storage.get(id);
      const isHeld = job?.state === 'active' && job.epoch === held.epoch;
      if (isHeld && job.queue === queue) return true;
      if (!isHeld && this.#leases.get(id) === held) this.#leases.delete(id);
    }
    // After a restart, the holder of a running job is unknown until its next heartbeat.
    if (Date.now() - this.sinceMs > UNKNOWN_HOLDER_MS) return false;
    const { jobs } = await this.storage.list({ queue, state: 'active', brief: true });
    return jobs.some(({ startedAt }) => startedAt! < this.sinceMs);
  }

  #add({ id, epoch }: Lease, queue: string | undefined, connection: symbol): void {
    this.#leases.set(id, { epoch, queue, connection });
    if (this.#leases.size > MAX_LEASES) this.#leases.delete(this.#leases.keys().next().value!);
  }
}

import type { JobRecord } from '../../../contract/index.js';
import { setImmediate } from '../../../runtime/real-time.js';
import type { Ack } from './ack-statements.js';

/** The acks that one claim has taken. The claim must call one of the two functions. */
export interface TakenAcks {
  readonly acks: readonly Ack[];
  readonly resolve: (appliedIds: readonly string[]) => void;
  readonly reject: (error: unknown) => void;
}

interface Offer extends TakenAcks {
  readonly acks: Ack[];
  readonly applied: Promise<readonly string[]>;
}

/** More acks than this are worth a statement of their own, which the server runs in parallel with the claim. */
const MAX_ACKS = 16;

/** Whether finishing the job changes only its own row. */
export function isPlain({ group, parent, unique, removeOnDone }: JobRecord): boolean {
  return group === undefined && parent === undefined && unique === undefined && !removeOnDone;
}

/** Lets a worker's next claim apply the ack of its previous job, so that both share one statement and one commit (ADR 0061). */
export class SharedAcks {
  #offer: Offer | null = null;
  /** The acks that have been offered and not answered yet, by job id. */
  readonly #pending = new Map<string, Promise<unknown>>();

  /** Resolves with true if a claim has committed the ack. Otherwise nothing was changed, and the caller must send the ack itself. */
  async offer(ack: Ack): Promise<boolean> {
    const { id } = ack.lease;
    const earlier = this.#pending.get(id);
    if (earlier !== undefined) return Promise.allSettled([earlier]).then(() => false);
    const { acks, applied } = (this.#offer ??= this.#newOffer());
    acks.push(ack);
    this.#pending.set(id, applied);
    try {
      return (await applied).includes(id);
    } finally {
      this.#pending.delete(id);
    }
  }

  /** Returns null if no ack is waiting, or if there are too many. */
  take(): TakenAcks | null {
    const offer = this.#offer;
    if (offer === null || offer.acks.length > MAX_ACKS) return null;
    this.#offer = null;
    return offer;
  }

  async idle(): Promise<void> {
    await Promise.allSettled(this.#pending.values());
  }

  #newOffer(): Offer {
    let offer!: Omit<Offer, 'applied'>;
    const applied = new Promise<readonly string[]>((resolve, reject) => (offer = { acks: [], resolve, reject }));
    const withdraw = (): void => {
      if (this.#offer?.applied !== applied) return;
      this.#offer = null;
      offer.resolve([]);
    };
    // A worker claims at the end of this event loop turn, and the claim's batch is sent at the end of the next one.
    setImmediate(() => setImmediate(withdraw));
    return { ...offer, applied };
  }
}

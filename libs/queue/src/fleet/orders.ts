// What operators have ordered at run time: other settings for a queue, or that a process stops claiming.
import { InvalidArgumentError, LIMITS, type StorageAdapter } from '@orchd/storage/core';
import { checkInteger, checkObject, refuseUnknownOptions } from '@orchd/storage/internal';
import { NotifiedService, type PeriodicSettings } from '../time/periodic-service.js';
import { checkLimits, type QueueOverride } from '../worker-pool/served-queues.js';
import { KINDS, ORDERS_CHANNEL, PEER_JOINED, readRecords } from './records.js';

/** A broadcast announces every change, so the poll only covers lost messages. */
const POLL_MS = { withBroadcasts: 30_000, without: 5000 } as const;

/** An order for one process. `startedAt` keeps it from applying to a later process with the same id. */
export interface ProcessOrder {
  readonly id: string;
  readonly startedAt: number;
  readonly isStopped: boolean;
}

export interface Orders {
  readonly queues: ReadonlyMap<string, QueueOverride>;
  /** The recent orders by process id. A process keeps following its last order after that has expired. */
  readonly processes: ReadonlyMap<string, ProcessOrder>;
}

export async function readOrders(storage: StorageAdapter): Promise<Orders> {
  const [queues, orders] = await Promise.all([readOverrides(storage), readRecords<ProcessOrder>(storage, KINDS.orders)]);
  return { queues, processes: new Map(orders.map(({ value }) => [value.id, value])) };
}

export async function readOverrides(storage: StorageAdapter): Promise<Map<string, QueueOverride>> {
  const records = await readRecords<QueueOverride>(storage, KINDS.settings);
  return new Map(records.map(({ name, value }) => [name, value]));
}

/** Throws `invalid_argument` for an invalid or unknown field, and for an override without any. */
export function checkOverride(override: QueueOverride): void {
  checkObject('override', override);
  const { workers, rate, maxActive, ...others } = override;
  refuseUnknownOptions('a queue override', others);
  if (workers === undefined && rate === undefined && maxActive === undefined) {
    throw new InvalidArgumentError('override', 'must set workers, rate or maxActive');
  }
  if (workers !== undefined) checkInteger('workers', workers, 0, LIMITS.claim);
  checkLimits('', { rate: rate ?? undefined, maxActive: maxActive ?? undefined });
}

/** Reads the operators' orders at the start, when they change and at intervals, and passes them on. */
export class OrderWatch extends NotifiedService {
  protected readonly name = 'queue settings';
  #isCurrent = false;

  /** @param apply receives null if the orders could not be read */
  constructor(
    settings: PeriodicSettings,
    storage: StorageAdapter,
    private readonly apply: (orders: Orders | null) => void,
    private readonly onPeer?: () => void,
  ) {
    super(settings, storage, ORDERS_CHANNEL);
  }

  protected intervalMs(): number {
    return this.#isCurrent && this.isNotified ? POLL_MS.withBroadcasts : POLL_MS.without;
  }

  protected async tick(signal: AbortSignal): Promise<void> {
    let orders: Orders | null = null;
    try {
      await this.listen(signal, (message) => {
        if (message === PEER_JOINED) this.onPeer?.();
        return message !== PEER_JOINED;
      });
      orders = await readOrders(this.storage);
    } finally {
      this.#isCurrent = orders !== null;
      if (!signal.aborted) this.apply(orders);
    }
  }
}

// What operators have ordered at run time: other settings for a queue, or that a process stops claiming.
import { createHash } from 'node:crypto';
import { InvalidArgumentError, LIMITS, OrchdError, type StorageAdapter } from '@orchd/storage/core';
import { checkInteger, checkObject, refuseUnknownOptions } from '@orchd/storage/internal';
import { canonicalJson } from '../job/job-request.js';
import { NotifiedService, type PeriodicSettings } from '../time/periodic-service.js';
import { checkLimits, type QueueOverride } from '../worker-pool/served-queues.js';
import { KINDS, ORDERS_CHANNEL, parseObject, PEER_JOINED, readRecords, type ParsedRecord } from './records.js';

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
  return {
    queues: new Map(queues.map(({ name, value }) => [name, value])),
    processes: new Map(orders.map(({ value }) => [value.id, value])),
  };
}

export function readOverrides(storage: StorageAdapter): Promise<ParsedRecord<QueueOverride>[]> {
  return readRecords(storage, KINDS.settings);
}

/** The version is a digest of the stored text, because the stored format has no counter. It is 0 if there is no override. */
export function overrideVersion(text: string | null): number {
  return text === null || parseObject(text) === null ? 0 : createHash('sha256').update(text).digest().readUIntBE(0, 6) + 1;
}

/** Stores an override, or deletes it if `text` is null. Rejects with `conflict` if another value with another version is stored. */
export async function storeOverride(storage: StorageAdapter, queue: string, text: string | null, ifVersion?: number): Promise<void> {
  const change = { kind: KINDS.settings, name: queue, text, durable: true };
  const read = async (): Promise<string | null> => {
    const [first] = await storage.listRecords(KINDS.settings, { prefix: queue, limit: 1 });
    return first?.name === queue ? first.text : null;
  };
  if (ifVersion === undefined) {
    await storage.changeRecord(change);
    return;
  }
  const expected = await read();
  if (overrideVersion(expected) === ifVersion && (await storage.changeRecord({ ...change, expected }))) return;
  // A request that is repeated after a lost response finds its own value.
  const [stored, wanted] = [await read(), text].map((each) => canonicalJson(each && parseObject(each)));
  if (stored !== wanted) throw new OrchdError('conflict', `the settings of the queue ${queue} were changed since you read them`);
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

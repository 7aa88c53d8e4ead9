import { InvalidArgumentError } from './errors.js';
import type { RemoveOption } from './job-management.js';
import { checkBroadcast, type Broadcast } from './shared-records.js';
import type { Transaction, TransactionOption } from './storage-types.js';
import { checkObject } from './checks/value-checks.js';

/** The options of `StorageAdapter.ack`. */
export interface AckOptions<T = Transaction> extends TransactionOption<T>, RemoveOption {
  /**
   * A message that is broadcast only if the ack succeeds (R33). A failure to send it never fails the ack, and a repeated ack may send it
   * again. It cannot be combined with `transaction`.
   */
  readonly broadcast?: Broadcast;
}

/** The broadcast of an ack, as an adapter receives it. */
export interface AckBroadcast extends Broadcast {
  /** An adapter that has sent the message together with the ack sets this. Otherwise the base class sends it after the ack. */
  isSent: boolean;
}

/** Returns undefined if the ack has no broadcast. */
export function checkAckBroadcast({ broadcast, transaction }: AckOptions<unknown> = {}): AckBroadcast | undefined {
  if (broadcast === undefined) return undefined;
  checkObject('broadcast', broadcast);
  if (transaction !== undefined) throw new InvalidArgumentError('broadcast', 'cannot be combined with transaction');
  const { channel, text } = broadcast;
  checkBroadcast(channel, text, 'broadcast.');
  return { channel, text, isSent: false };
}

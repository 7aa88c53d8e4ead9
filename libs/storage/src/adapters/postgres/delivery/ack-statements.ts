import type { Lease } from '../../../contract/index.js';
import type { Notification } from '../connection/broadcaster.js';
import type { Run } from '../connection/postgres-connections.js';
import { isOverLimit } from '../connection/server-errors.js';
import type { Statement } from '../connection/statement.sql.js';
import { encodeText } from '../schema/text-codec.js';

export interface Ack {
  readonly lease: Lease;
  readonly result: string | null;
  readonly notification?: Notification | undefined;
}

export function leaseColumns(calls: readonly { readonly lease: Lease }[]): [ids: string[], epochs: number[]] {
  return [calls.map(({ lease }) => lease.id), calls.map(({ lease }) => lease.epoch)];
}

export function ackColumns(acks: readonly Ack[]): unknown[][] {
  return [...leaseColumns(acks), acks.map(({ result }) => result && encodeText(result))];
}

/** Runs a statement that applies acks. Their notifications become its last parameter, which `notifyAcked` in settle.sql.ts reads. */
export function runAcks<R>(run: Run, statement: Statement, values: readonly unknown[], acks: readonly Ack[]): Promise<R[]> {
  const runWith = (notifications: string | null): Promise<R[]> => run<R>(statement, [...values, notifications]);
  const notifying = acks.filter(({ notification }) => notification !== undefined);
  if (notifying.length === 0) return runWith(null);
  const byId = Object.fromEntries(notifying.map(({ lease, notification }) => [lease.id, notification]));
  return runWith(JSON.stringify(byId)).catch((error: unknown) => {
    // A full notification queue fails the commit, and losing the messages is better than not finishing the jobs.
    if (isOverLimit(error)) return runWith(null);
    throw error;
  });
}

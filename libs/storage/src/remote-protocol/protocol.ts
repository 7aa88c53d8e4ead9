// The calls and messages of the storage stream. PROTOCOL.md describes them.
import { problemOf } from '../contract/errors.js';
import { InvalidArgumentError, OrchdError } from '../contract/index.js';
import type { ErrorCode, Lease, StorageAdapter, StorageCapabilities, StorageHealth } from '../contract/index.js';

/** The value of the `Upgrade` header. Calls and fields are only ever added within a version. */
export const STREAM_PROTOCOL = 'orchd/1';

/** The longest line that a server accepts. The largest payload fits even if every character is escaped. */
export const MAX_LINE_BYTES = 128 * 1024 * 1024;
export const MAX_LINE_MESSAGES = 1000;
/** A server sends its health this often, which also keeps proxies from closing an idle connection. */
export const HEALTH_EVERY_MS = 2000;

/** The methods of the contract that the stream carries. */
export type CallName = Exclude<
  keyof StorageAdapter,
  | ('capabilities' | 'open' | 'setOpenCheck' | 'close' | 'health' | 'checkHealth')
  | ('nextLeaseExpiryMs' | 'subscribe' | 'exportAll' | 'recentCounts' | 'changeJobs')
>;

interface CallTraits {
  /** Repeating the call could undo a later change or give a wrong result, so it is not retried if it may have been executed. */
  readonly once?: true;
  /** The call starts or finishes a delivery. If leases do not expire, giving up on it would leave the job active. */
  readonly movesLease?: true;
  /** The call may finish the job that its first argument identifies. */
  readonly ends?: true;
  /** The call has no optional argument, and null is a valid one. */
  readonly takesNull?: true;
}

/** A new method of the contract does not compile until it is listed here, and then needs no other code in the client or the server. */
export const CALLS: Readonly<Record<CallName, CallTraits>> = {
  enqueue: {},
  claim: { movesLease: true },
  extend: {},
  ack: { movesLease: true, ends: true },
  nack: { movesLease: true, ends: true },
  release: { movesLease: true, ends: true },
  requeue: { movesLease: true, ends: true },
  reap: {},
  save: {},
  saved: {},
  signal: {},
  signals: {},
  bareJobs: {},
  groups: {},
  pauseGroup: { once: true },
  resumeGroup: { once: true },
  overrideGroup: { once: true, takesNull: true },
  refund: { once: true },
  get: {},
  getByKey: {},
  list: {},
  counts: {},
  queues: {},
  isPaused: {},
  queueStates: {},
  backlog: {},
  readyDueJobs: {},
  pendingJobs: {},
  pause: { once: true },
  resume: { once: true },
  cancel: { once: true, ends: true },
  promote: { once: true },
  redrive: { once: true },
  forget: { once: true, ends: true },
  deleteJob: { once: true, ends: true },
  updateJob: { once: true },
  prune: {},
  wallTime: {},
  schedules: {},
  changeSchedule: { once: true },
  listRecords: {},
  changeRecord: { once: true },
  broadcast: { once: true },
  onBroadcast: {},
};

export function invoke(storage: StorageAdapter, name: CallName, args: readonly unknown[]): Promise<unknown> {
  const methods = storage as unknown as Record<CallName, (...args: readonly unknown[]) => Promise<unknown>>;
  return methods[name](...args);
}

/** JSON turns an omitted argument into null. */
export function restoreOmitted(name: CallName, args: unknown[]): unknown[] {
  return CALLS[name].takesNull ? args : args.map((value) => value ?? undefined);
}

/** The first message of a server. */
export interface Hello {
  readonly type: 'hello';
  readonly protocol: string;
  readonly pid: number;
  /** Identifies this connection, so that the client can have it closed after it has reconnected. */
  readonly session: string;
  /** The storage's time, if the storage keeps a history of deletions. */
  readonly at?: number | undefined;
  readonly capabilities: StorageCapabilities;
  readonly health: StorageHealth;
}

/** What a server sends with the number 0, because it answers no call. */
export type Notice =
  | Hello
  | { readonly type: 'health'; readonly health: StorageHealth; readonly at?: number | undefined; readonly idleAfter?: number }
  | { readonly type: 'cancel_requested'; readonly lease: Lease }
  | { readonly type: 'broadcast'; readonly channel: string; readonly text: string }
  /** The calls that have no response yet were not executed. If there is a `problem`, the client broke the protocol. */
  | { readonly type: 'bye'; readonly problem?: string };

export interface WireError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly field?: string;
}

export function toWireError(error: unknown): WireError {
  if (error instanceof InvalidArgumentError) return { code: error.code, message: error.message, field: error.field };
  if (error instanceof OrchdError) return { code: error.code, message: error.message };
  // The contract's validation throws a TypeError if an argument is not even an object.
  if (error instanceof Error && error.name === 'TypeError') return toWireError(new InvalidArgumentError('arguments', error.message));
  return { code: 'outcome_unknown', message: `the server failed: ${String(error)}` };
}

export function fromWireError({ code, message, field }: WireError): OrchdError {
  return field === undefined ? new OrchdError(code, message) : new InvalidArgumentError(field, problemOf({ field, message }));
}

import { OrchdError } from '../contract/index.js';
import type { Message } from './channel.js';
import type { Connection } from './connection.js';
import type { OutgoingCall } from './outgoing-call.js';
import { CALLS, fromWireError, restoreOmitted, type CallName, type WireError } from './protocol.js';
import { unknownOutcome } from './repeated-enqueue.js';

/** Executes a call without a connection. */
export type Executor = (name: CallName, args: readonly unknown[]) => Promise<unknown>;

interface Pending {
  readonly call: OutgoingCall;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
  /** The call was sent on the current connection. */
  isSent: boolean;
  /** The call was sent on an earlier connection, which broke without `bye`. */
  isInDoubt: boolean;
  isAborted: boolean;
  /** The server's time when an enqueue was first sent to a server that may have executed it. */
  sentAt: number | undefined;
  /** The total duration of the outages that the call has been part of. */
  waitedMs: number;
}

/** Limits the memory that an outage can take. */
const MAX_PENDING = 100_000;

/** The calls of a client that have no response yet. They outlive connections, and are sent again in their original order. */
export class PendingCalls {
  readonly #calls = new Map<number, Pending>();
  #connection: Connection | null = null;
  #lastNumber = 0;
  #claims = 0;
  /** It is null while there is a connection. */
  #outage: { readonly ageMs: number; readonly reason: Error } | null = null;

  /**
   * @param limitMs Returns the age of an outage at which a call is rejected.
   * @param onChange Called after a call was added or removed.
   */
  constructor(
    private readonly limitMs: (call: OutgoingCall) => number,
    private readonly onChange: () => void,
  ) {}

  get size(): number {
    return this.#calls.size;
  }

  /** True if there are calls other than claims. */
  get isBusy(): boolean {
    return this.#calls.size > this.#claims;
  }

  get outageMs(): number {
    return this.#outage?.ageMs ?? 0;
  }

  get nextNumber(): number {
    return this.#lastNumber + 1;
  }

  add(call: OutgoingCall): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#connection === null && this.#calls.size >= MAX_PENDING && !CALLS[call.name].movesLease) {
        throw new OrchdError('storage_busy', `${MAX_PENDING} calls are already waiting for the server`);
      }
      const waitedMs = this.outageMs;
      if (this.#outage !== null && waitedMs >= this.limitMs(call)) throw unavailable(this.#outage.reason);
      const pending = { call, resolve, reject, isSent: false, isInDoubt: false, isAborted: false, sentAt: undefined, waitedMs };
      this.#calls.set(++this.#lastNumber, pending);
      if (call.name === 'claim') this.#claims++;
      this.#send(this.#lastNumber, pending);
      this.onChange();
    });
  }

  /** Stops the wait of a claim. It stays pending if a server may have executed it, because it may have taken jobs. */
  abort(number: number): void {
    const pending = this.#calls.get(number);
    if (pending === undefined) return;
    pending.isAborted = true;
    if (pending.isSent) this.#connection!.channel.send(`[0,"abort",${number}]`);
    else if (!pending.isInDoubt) this.#remove(number).resolve([]);
  }

  respond([number, value, error]: Message): void {
    if (!this.#calls.has(number)) return;
    const { resolve, reject } = this.#remove(number);
    if (error === undefined) resolve(value ?? null);
    else reject(fromWireError(error as WireError));
  }

  attach(connection: Connection): void {
    this.#connection = connection;
    this.#outage = null;
    for (const [number, pending] of this.#calls) this.#send(number, pending);
  }

  /** Call this when the connection has closed. It rejects the calls that may have been executed and cannot be repeated. */
  detach(hasSaidBye: boolean, reason: Error): void {
    this.#connection = null;
    for (const [number, pending] of this.#calls) {
      pending.isInDoubt ||= pending.isSent && !hasSaidBye;
      pending.isSent = false;
      if (pending.isInDoubt && !pending.call.isRepeatable) this.#fail(number, reason);
    }
    this.tick(0, reason);
  }

  /** Call this at regular intervals while there is no connection. It rejects the calls that have waited for their limit. */
  tick(elapsedMs: number, reason: Error): void {
    this.#outage = { ageMs: this.outageMs + elapsedMs, reason };
    for (const [number, pending] of this.#calls) {
      pending.waitedMs += elapsedMs;
      if (pending.waitedMs >= this.limitMs(pending.call)) this.#fail(number, reason);
    }
  }

  /** Starts the waiting calls in their order without a connection. Claims and subscriptions keep waiting, because they need a session. */
  handOver(execute: Executor): void {
    for (const [number, pending] of this.#calls) {
      const { name } = pending.call;
      if (name === 'claim' || name === 'onBroadcast') continue;
      const args = restoreOmitted(name, JSON.parse(argumentsOf(pending)) as unknown[]);
      this.#remove(number).resolve(execute(name, args));
    }
  }

  failAll(reason: Error): void {
    for (const number of this.#calls.keys()) this.#fail(number, reason);
  }

  #send(number: number, pending: Pending): void {
    if (this.#connection === null) return;
    const { name } = pending.call;
    if (name === 'enqueue' && !pending.isInDoubt) pending.sentAt = this.#connection.serverTimeMs;
    this.#connection.channel.send(`[${number},"${name}",${argumentsOf(pending)}]`);
    pending.isSent = true;
    if (pending.isAborted) this.abort(number);
  }

  #fail(number: number, reason: Error): void {
    const { call, isSent, isInDoubt, reject } = this.#remove(number);
    if (isSent || isInDoubt) reject(unknownOutcome(call.newIds ?? [], reason));
    else reject(unavailable(reason));
  }

  #remove(number: number): Pending {
    const pending = this.#calls.get(number)!;
    this.#calls.delete(number);
    if (pending.call.name === 'claim') this.#claims--;
    this.onChange();
    return pending;
  }
}

function argumentsOf({ call: { name, args, newIds }, isInDoubt, sentAt }: Pending): string {
  if (isInDoubt && name === 'signal') return `[${args},true]`;
  return isInDoubt && newIds !== undefined ? `[${args},${JSON.stringify(newIds)},${sentAt ?? null}]` : `[${args}]`;
}

function unavailable(reason: Error): OrchdError {
  return new OrchdError('storage_unavailable', reason.message, { cause: reason });
}

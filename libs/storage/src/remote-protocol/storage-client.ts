import { setDeadline } from '../runtime/deadline.js';
import type { BroadcastListener, ClaimRequest, JobRecord, Lease, StorageCapabilities, StorageEvent } from '../contract/index.js';
import { hasCode, type StorageHealth } from '../contract/index.js';
import { clearInterval, setInterval, setTimeout, sleep } from '../runtime/real-time.js';
import { BroadcastListeners } from '../contract/shared-records.js';
import type { Message } from './channel.js';
import type { Connection } from './connection.js';
import { outgoingCall, type OutgoingCall } from './outgoing-call.js';
import { PendingCalls, type Executor } from './pending-calls.js';
import { CALLS, type CallName, type Notice } from './protocol.js';

export interface StorageClientOptions {
  /** Makes the keys of this client's claims unique. */
  readonly id: string;
  /** Makes one attempt to reach a server after the connection was lost. */
  readonly connect: (signal: AbortSignal) => Promise<Connection>;
  /** Returns the client's capabilities. If its leases do not expire, claims and settles wait for a server without a limit. */
  readonly capabilities: () => StorageCapabilities;
  readonly emit: (event: StorageEvent) => void;
  /** Called with the reason when the connection is lost, and with null when there is a new one. */
  readonly onConnection?: (lostBecause: Error | null) => void;
  /** Calls wait for a server until the connection has been lost for this long. */
  readonly outageWaitMs: number;
  /** Set if a server that dies is replaced like one that shuts down, because its clients take over. */
  readonly takesOver?: boolean;
  /** The longest pause between attempts to connect. */
  readonly maxPauseMs: number;
}

export const FIRST_PAUSE_MS = 5;
const TICK_MS = 250;
/** A server sends something every two seconds, so after this long it is blocked or unreachable. */
const SILENT_MS = 10_000;
const CLOSE_MS = 5000;
const MAX_LOST_SESSIONS = 16;
/** Only these calls resolve with null. In the response to any other call, null stands for undefined. */
const NULLABLE: ReadonlySet<CallName> = new Set(['get', 'getByKey']);

/** Sends the calls of the contract to a `StorageServer`. When the connection is lost, it connects again and repeats what is safe to repeat. */
export class StorageClient {
  readonly #calls = new PendingCalls(
    (call) => this.#waitLimitMs(call),
    () => this.#onCallsChanged(),
  );
  readonly #listeners = new BroadcastListeners();
  readonly #stopClaims = new Set<() => void>();
  readonly #closed = new AbortController();
  /** This timer keeps the process alive while a call other than a claim is pending. */
  readonly #ticker = setInterval(() => this.#tick(), TICK_MS).unref();
  #connection: Connection | null = null;
  #lostBecause = new Error('not connected');
  /** True if the last server was healthy when it left, and another one is expected to follow it. */
  #isHandover = false;
  /** A server may not have noticed that these connections broke, and calls may still be on their way through them. */
  #lostSessions: string[] = [];
  #reconnecting: Promise<void> | null = null;
  #onIdle: (() => void) | null = null;

  constructor(
    connection: Connection,
    private readonly options: StorageClientOptions,
  ) {
    this.#attach(connection);
  }

  /** Returns the server's latest health, or the reason why there is no server. A handover is writable for as long as calls wait for it. */
  health(): StorageHealth {
    const connection = this.#connection;
    if (connection !== null && connection.silentMs < SILENT_MS) return { ...connection.health, replay: null };
    if (connection === null && this.#isHandover && this.#calls.outageMs < this.options.outageWaitMs) {
      return { state: 'open', writable: true, reason: null, replay: null, figures: {}, missesBroadcasts: true, awaitsServer: true };
    }
    const reason = connection === null ? this.#lostBecause.message : `the process with pid ${connection.hello.pid} does not respond`;
    return { state: 'open', writable: false, reason, replay: null, figures: {}, missesBroadcasts: true };
  }

  async call(name: CallName, args: readonly unknown[]): Promise<unknown> {
    if (name === 'claim') return this.#claim(args[0] as ClaimRequest);
    if (name === 'onBroadcast') return this.#listen(args[0] as string, args[1] as BroadcastListener);
    const value = await this.#send(name, args);
    if (CALLS[name].ends) this.options.emit({ type: 'ended', id: typeof args[0] === 'string' ? args[0] : (args[0] as Lease).id });
    return value === null && !NULLABLE.has(name) ? undefined : value;
  }

  /** Call this while there is no connection, when this process has become the server. */
  handOver(execute: Executor): void {
    this.#calls.handOver(execute);
  }

  /** Waits for the responses to the calls that were sent. Calls that are waiting for a server are rejected. */
  async close(): Promise<void> {
    this.#closed.abort();
    for (const stop of this.#stopClaims) stop();
    // A response to a claim can lead to further calls, which release its jobs.
    for (let isLate = false; !isLate && this.#connection !== null && this.#calls.size > 0;) isLate = await this.#untilIdle();
    const connection = this.#connection;
    connection?.destroy();
    await Promise.all([connection?.channel.closed, this.#reconnecting]);
    this.#calls.failAll(new Error('the storage was closed'));
    clearInterval(this.#ticker);
  }

  #send(name: CallName, args: readonly unknown[]): Promise<unknown> {
    return this.#calls.add(outgoingCall(this.options.capabilities(), name, args));
  }

  /** An aborted claim resolves immediately. If the server has already taken jobs for it, they are released when its response arrives. */
  #claim({ signal, ...request }: ClaimRequest): Promise<JobRecord[]> {
    const number = this.#calls.nextNumber;
    const leaseMs = this.options.capabilities().leasesExpire ? request.leaseMs : 0;
    const holder = request.holder ?? [`${this.options.id}:${number}`, leaseMs];
    if (signal?.aborted) return Promise.resolve([]);
    const response = this.#send('claim', [{ ...request, holder }]) as Promise<JobRecord[]>;
    return new Promise((resolve, reject) => {
      const forget = (): boolean => {
        signal?.removeEventListener('abort', stop);
        return this.#stopClaims.delete(stop);
      };
      const stop = (): void => {
        forget();
        resolve([]);
        this.#calls.abort(number);
      };
      this.#stopClaims.add(stop);
      signal?.addEventListener('abort', stop);
      response.then(
        (jobs) => {
          if (forget()) resolve(jobs);
          // A caller that has its own key can still get these jobs by repeating the claim.
          else if (request.holder === undefined) for (const job of jobs) this.#send('release', [job]).catch(() => undefined);
        },
        (error: Error) => {
          forget();
          reject(error);
        },
      );
    });
  }

  async #listen(channel: string, listener: BroadcastListener): Promise<() => void> {
    const remove = this.#listeners.add(channel, listener);
    const stop = (): void => {
      remove();
      if (!this.#listeners.channels().includes(channel)) this.#connection?.channel.send(JSON.stringify([0, 'unsubscribe', channel]));
    };
    try {
      await this.#send('onBroadcast', [channel]);
      return stop;
    } catch (error) {
      remove();
      throw error;
    }
  }

  #attach(connection: Connection): void {
    this.#connection = connection;
    connection.onMessage = (message) => this.#receive(message);
    this.#calls.attach(connection);
    void connection.channel.closed.then(() => {
      this.#isHandover = this.health().writable && (connection.hasShutDown || this.options.takesOver === true);
      this.#connection = null;
      this.#lostBecause = connection.closeReason;
      this.#calls.detach(connection.hasSaidBye, this.#lostBecause);
      this.#onIdle?.();
      if (this.#closed.signal.aborted) return;
      this.options.onConnection?.(this.#lostBecause);
      if (!connection.hasSaidBye) this.#lostSessions = [connection.hello.session, ...this.#lostSessions].slice(0, MAX_LOST_SESSIONS);
      this.#reconnecting = this.#reconnect();
    });
  }

  async #reconnect(): Promise<void> {
    const { signal } = this.#closed;
    for (let pauseMs = FIRST_PAUSE_MS; !signal.aborted; pauseMs = Math.min(2 * pauseMs, this.options.maxPauseMs)) {
      try {
        await sleep(pauseMs, undefined, { signal, ref: false });
        const connection = await this.options.connect(signal);
        if (signal.aborted) return connection.destroy();
        for (const session of this.#lostSessions) connection.channel.send(JSON.stringify([0, 'resume', session]));
        this.#attach(connection);
        for (const channel of this.#listeners.channels()) this.#send('onBroadcast', [channel]).catch(() => undefined);
        return this.options.onConnection?.(null);
      } catch (error) {
        this.#lostBecause = error as Error;
        if (hasCode(error, 'storage_full')) this.#isHandover = false;
      }
    }
  }

  #receive(message: Message): void {
    if (message[0] !== 0) return this.#calls.respond(message);
    const notice = message[1] as Notice | null;
    if (notice?.type === 'cancel_requested') this.options.emit(notice);
    else if (notice?.type === 'broadcast') this.#listeners.deliver(notice.channel, notice.text);
  }

  #tick(): void {
    if (this.#connection === null) return this.#calls.tick(TICK_MS, this.#lostBecause);
    const { leasesExpire } = this.options.capabilities();
    this.#connection.tick(TICK_MS);
    // A network can lose a connection silently. A local socket cannot, so its server is only blocked and will respond later.
    if (leasesExpire && this.#connection.silentMs >= SILENT_MS)
      this.#connection.destroy(`the server has not responded for ${SILENT_MS} ms`);
  }

  #waitLimitMs({ name }: OutgoingCall): number {
    return CALLS[name].movesLease && !this.options.capabilities().leasesExpire ? Infinity : this.options.outageWaitMs;
  }

  #onCallsChanged(): void {
    if (this.#calls.isBusy) this.#ticker.ref();
    else this.#ticker.unref();
    if (this.#calls.size === 0) this.#onIdle?.();
  }

  /** Resolves with true if it gave up waiting. */
  #untilIdle(): Promise<boolean> {
    return new Promise((resolve) => {
      const cancelDeadline = setDeadline(CLOSE_MS, () => resolve(true), { ref: true });
      this.#onIdle = () => {
        cancelDeadline();
        setTimeout(() => resolve(false), 0);
      };
    });
  }
}

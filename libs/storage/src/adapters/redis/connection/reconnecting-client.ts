import { backoffDelayMs, OrchdError, type Clock } from '../../../contract/index.js';
import { InterruptibleSleep } from './interruptible-sleep.js';
import type { Script } from '../lua/script.js';
import { Connection } from './connection.js';
import type { Connector } from './connector.js';
import type { AroundLogin, LoginRenewal } from './login-renewal.js';

export interface ClientOptions {
  readonly connector: Connector;
  readonly renewal: LoginRenewal;
  readonly aroundLogin?: AroundLogin;
  readonly key: string;
  readonly clock: Clock;
  /** Returns a uniform number in [0, 1). */
  readonly random: () => number;
  /** Prepares a new connection before it is used. If it throws, the connection is closed and another one is attempted. */
  readonly prepare: (connection: Connection) => Promise<void>;
  readonly beforeCommand?: () => void;
  readonly onReady?: () => void;
  /** Called once per outage, when the connection is lost or cannot be established. */
  readonly onLost?: (error: OrchdError) => void;
  /** Called for every further attempt that fails during the outage. */
  readonly onRetryFailed?: (error: OrchdError) => void;
}

/** The backoff between connection attempts. With jitter, it is at most 1.5 s. */
const RETRY = { baseMs: 25, capMs: 1000 };

/** Maintains one connection to Redis, and reconnects until it is closed. */
export class ReconnectingClient {
  #connection: Connection | null = null;
  #failure: OrchdError | null = null;
  #failures = 0;
  #closed = false;
  /** Aborts the current connection attempt. */
  #attempt = new AbortController();
  readonly #sleep: InterruptibleSleep;
  #waiters: (() => void)[] = [];
  #loop: Promise<void> = Promise.resolve();

  constructor(private readonly options: ClientOptions) {
    this.#sleep = new InterruptibleSleep(options.clock);
  }

  get isReady(): boolean {
    return this.#connection?.isUsable ?? false;
  }

  /** The reason that there is no connection, or null if there is one. */
  get failure(): OrchdError | null {
    return this.isReady ? null : this.#failure;
  }

  start(): void {
    this.#closed = false;
    this.#failures = 0;
    this.#loop = this.#stayConnected();
  }

  /** Waits for a connection. Resolves with null if the client is closed first. */
  async connection(): Promise<Connection | null> {
    while (!this.isReady && !this.#closed) await new Promise<void>((resolve) => this.#waiters.push(resolve));
    return this.#closed ? null : this.#connection;
  }

  /** Rejects immediately with `storage_unavailable` if there is no connection. */
  run(script: Script, args: readonly string[]): Promise<unknown> {
    this.options.beforeCommand?.();
    return this.isReady ? this.#connection!.run(script, args) : this.#rejectCall();
  }

  call(command: string, ...args: readonly string[]): Promise<unknown> {
    this.options.beforeCommand?.();
    return this.isReady ? this.#connection!.call(command, ...args) : this.#rejectCall();
  }

  /** Closes the connection because its server has become unusable. The server is checked again when the next connection is prepared. */
  drop(reason: OrchdError): void {
    this.#failure = reason;
    this.#connection?.drop();
  }

  /** Makes the current connection attempt fail now rather than at its timeout. */
  interrupt(): void {
    this.#attempt.abort();
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.interrupt();
    this.#connection?.drop();
    this.#sleep.wake();
    await this.#loop;
    this.#notify();
  }

  async #stayConnected(): Promise<void> {
    while (!this.#closed) {
      const connection = await this.#connect();
      if (connection !== null) {
        this.#connection = connection;
        this.#failures = 0;
        this.#failure = null;
        this.options.renewal.watch(connection, this.options.aroundLogin);
        this.#notify();
        this.options.onReady?.();
        await connection.ended;
        this.#connection = null;
        if (!this.#closed) this.#lost(this.#failure ?? new OrchdError('storage_unavailable', 'the connection to Redis was lost'));
      }
      if (!this.#closed) await this.#sleep.wait(backoffDelayMs(RETRY, this.#failures, this.options.random));
    }
  }

  async #connect(): Promise<Connection | null> {
    let connection: Connection | null = null;
    const { signal } = (this.#attempt = new AbortController());
    try {
      connection = new Connection(await this.options.connector.connect(signal), this.options.key);
      signal.addEventListener('abort', () => connection!.drop(), { once: true });
      if (!this.#closed) await this.options.prepare(connection);
      if (!this.#closed && connection.isUsable) return connection;
    } catch (error) {
      this.#lost(error instanceof OrchdError ? error : new OrchdError('storage_unavailable', String(error), { cause: error }));
    }
    connection?.drop();
    await connection?.ended;
    return null;
  }

  #lost(error: OrchdError): void {
    const first = this.#failures++ === 0;
    this.#failure = error;
    if (first) this.options.onLost?.(error);
    else this.options.onRetryFailed?.(error);
  }

  #notify(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }

  #rejectCall(): Promise<never> {
    const cause = this.#failure;
    return Promise.reject(new OrchdError('storage_unavailable', cause?.message ?? 'there is no connection to Redis', { cause }));
  }
}

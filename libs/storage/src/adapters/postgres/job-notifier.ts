import type pg from 'pg';
import type { Clock, Lease } from '../../contract/index.js';
import { closeClient, connectClient } from './client.js';
import type { Database } from './postgres-options.js';

export interface JobNotifierOptions {
  readonly database: Database;
  readonly clock: Clock;
  /** The queue may have new jobs. */
  readonly onJobs: (queue: string) => void;
  /** Notifications may have been missed, so any queue may have new jobs. */
  readonly onReconnect: () => void;
  readonly onCancelRequested: (lease: Lease) => void;
}

const RECONNECT_MS = 500;
export const HEARTBEAT_MS = 10_000;
/** A server that has become read-only sends no more notifications, because new jobs go elsewhere. */
const HEARTBEAT = { text: `SELECT current_setting('transaction_read_only') = 'off' AS is_writable`, query_timeout: 5000 };

/**
 * Listens for notifications on a dedicated connection. They only reduce latency: polling finds whatever is missed, so a failure here never
 * fails a call. A heartbeat detects a connection that a NAT or a failover has dropped without closing it.
 */
export class JobNotifier {
  readonly #options: JobNotifierOptions;
  #client: pg.Client | null = null;
  #connecting: Promise<unknown> = Promise.resolve();
  #isRunning = false;
  #cancelTimer = (): void => undefined;

  constructor(options: JobNotifierOptions) {
    this.#options = options;
  }

  /** Resolves after the first attempt to listen. If that fails, it keeps trying in the background. */
  async start(): Promise<void> {
    this.#isRunning = true;
    this.#connecting = this.#listen();
    await this.#connecting;
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    this.#cancelTimer();
    if (this.#client === null) await this.#connecting;
    if (this.#client !== null) await this.#drop(this.#client);
  }

  /** Resolves with true if it is listening. */
  async #listen(): Promise<boolean> {
    const client = await connectClient(this.#options.database).catch(() => null);
    if (client === null) {
      this.#reconnectLater();
      return false;
    }
    this.#client = client;
    client.on('notification', ({ payload = '' }) => this.#receive(payload));
    client.on('error', () => void this.#drop(client));
    try {
      await client.query('SET idle_session_timeout = 0');
      await client.query(`LISTEN "${this.#options.database.schema}.jobs"`);
      this.#heartbeatLater(client);
      return true;
    } catch {
      await this.#drop(client);
      return false;
    }
  }

  #receive(payload: string): void {
    const [kind, subject = '', epoch] = payload.split(' ');
    if (kind === 'queue') this.#options.onJobs(subject);
    else if (kind === 'cancel') this.#options.onCancelRequested({ id: subject, epoch: Number(epoch) });
  }

  #heartbeatLater(client: pg.Client): void {
    if (client !== this.#client) return;
    this.#after(HEARTBEAT_MS, async () => {
      const result = await client.query<{ is_writable: boolean }>(HEARTBEAT).catch(() => null);
      if (result?.rows[0]?.is_writable) this.#heartbeatLater(client);
      else await this.#drop(client);
    });
  }

  async #drop(client: pg.Client): Promise<void> {
    if (client !== this.#client) return;
    this.#client = null;
    this.#connecting = closeClient(client);
    this.#reconnectLater();
    await this.#connecting;
  }

  #reconnectLater(): void {
    this.#after(RECONNECT_MS, async () => {
      this.#connecting = this.#listen();
      if (await this.#connecting) this.#options.onReconnect();
    });
  }

  #after(ms: number, action: () => Promise<void>): void {
    this.#cancelTimer();
    if (this.#isRunning) this.#cancelTimer = this.#options.clock.setTimer(ms, () => void action());
  }
}

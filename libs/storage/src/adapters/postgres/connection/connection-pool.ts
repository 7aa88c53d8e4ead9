import { OrchdError } from '../../../contract/index.js';
import { clearInterval, setInterval } from '../../../runtime/real-time.js';
import { isConnectionLimit, messageOf } from './server-errors.js';
import { LANES, type Lane } from './statement.sql.js';

export interface Closable {
  close(): Promise<void>;
}

export interface ConnectionPoolOptions<C> {
  readonly size: number;
  /** Opens a connection, which calls `onLost` if it breaks later. */
  readonly connect: (onLost: (connection: C) => void) => Promise<C>;
  /** Replaces the real `setInterval` and `clearInterval`, for tests. */
  readonly timers?: Pick<typeof globalThis, 'setInterval' | 'clearInterval'>;
}

export type PoolStatus = Pick<ConnectionPool<Closable>, 'isBusy' | 'isMostlyFree' | 'isWorkerLaneQueued' | 'connectError'>;

interface Waiter<C> {
  readonly sinceTick: number;
  readonly resolve: (connection: C) => void;
  readonly reject: (error: unknown) => void;
}

const TICK_MS = 1000;
/** This exceeds the intervals of the periodic calls, because each new connection costs several statements. */
const MAX_IDLE_TICKS = 30;
export const MAX_WAIT_TICKS = 30;
export const MAX_WAITERS_PER_LANE = 20_000;
const MAX_SCANS = 2;

/**
 * A connection pool with one queue for each {@link Lane}. `pg.Pool` has a single queue, counts the time in it against the connect timeout,
 * and fails a call if the server allows no more connections.
 *
 * The lanes take turns, and a quarter of the connections is reserved for the worker lane, so a burst of other calls cannot cost a lease.
 */
export class ConnectionPool<C extends Closable> {
  /** The connections that are idle or in use, and that may be used again. */
  readonly #open = new Set<C>();
  #idle: { readonly connection: C; readonly sinceTick: number }[] = [];
  readonly #waiters: Record<Lane, Waiter<C>[]> = { worker: [], write: [], read: [], scan: [] };
  readonly #inUse: Record<Lane, number> = { worker: 0, write: 0, read: 0, scan: 0 };
  /** The lanes in the order of their next turn. */
  readonly #turns: Lane[] = [...LANES];
  readonly #closing = new Set<Promise<void>>();
  readonly #timer: NodeJS.Timeout;
  #tick = 0;
  #connecting = 0;
  /** Set if the last attempt to connect failed. The pool then works with what it has, and tries again once per tick. */
  #failure: { readonly error: unknown; mayRetry: boolean } | null = null;
  #onDrained: (() => void) | null = null;
  #isClosed = false;

  constructor(private readonly options: ConnectionPoolOptions<C>) {
    this.#timer = (options.timers?.setInterval ?? setInterval)(() => this.#onTick(), TICK_MS).unref();
  }

  /** Rejects with `storage_busy` if the queue is too long or too slow, and with the connect error if the server is unreachable. */
  acquire(lane: Lane): Promise<C> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw new OrchdError('storage_unavailable', 'the storage was closed');
      if (this.#waiters[lane].length >= MAX_WAITERS_PER_LANE)
        throw new OrchdError('storage_busy', `${MAX_WAITERS_PER_LANE} calls are already waiting for a PostgreSQL connection`);
      this.#waiters[lane].push({ sinceTick: this.#tick, resolve, reject });
      this.#dispatch();
    });
  }

  /** Opens a connection before any call needs it. */
  addConnection(): void {
    void this.#connect();
  }

  release(connection: C, lane: Lane, { isBroken = false } = {}): void {
    this.#inUse[lane]--;
    if (isBroken || !this.#open.has(connection)) this.#discard(connection);
    else this.#idle.push({ connection, sinceTick: this.#tick });
    this.#dispatch();
  }

  /** Whether a call is running or waiting for a connection. */
  get isBusy(): boolean {
    return LANES.some((lane) => this.#inUse[lane] + this.#waiters[lane].length > 0);
  }

  /** Whether half of the connections would still be free after one more call. */
  get isMostlyFree(): boolean {
    return LANES.reduce((calls, lane) => calls + this.#inUse[lane] + this.#waiters[lane].length, 1) <= this.#capacity / 2;
  }

  /** Whether the other lanes hold all connections. */
  get isWorkerLaneQueued(): boolean {
    const { write, read, scan } = this.#inUse;
    return write + read + scan >= Math.max(1, this.#capacity);
  }

  /** Why the last attempt to connect failed, or undefined if it succeeded. */
  get connectError(): unknown {
    return this.#failure?.error;
  }

  get #capacity(): number {
    return this.#failure === null ? this.options.size : this.#open.size;
  }

  /** Replaces every connection. Those that are in use are closed when they are released. */
  renew(): void {
    this.closeIdle();
    this.#open.clear();
  }

  closeIdle(): void {
    for (const { connection } of this.#idle) this.#discard(connection);
  }

  /** Waits for the calls that are running or queued, then closes the connections. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onDrained = resolve;
      this.#dispatch();
    });
    (this.options.timers?.clearInterval ?? clearInterval)(this.#timer);
    this.renew();
    await Promise.all(this.#closing);
  }

  #dispatch(): void {
    while (this.#idle.length > 0) {
      const lane = this.#turns.find((next) => this.#runnable(next, this.#capacity) > 0);
      if (lane === undefined) break;
      this.#turns.push(...this.#turns.splice(this.#turns.indexOf(lane), 1));
      this.#inUse[lane]++;
      // The most recently used connection is taken first, so that spare ones expire.
      this.#waiters[lane].shift()!.resolve(this.#idle.pop()!.connection);
    }
    while (this.#needsConnection()) void this.#connect();
    // The sockets do not keep the process alive, so the timer does while there are calls.
    if (this.#connecting > 0 || this.isBusy) {
      this.#timer.ref();
      return;
    }
    this.#timer.unref();
    this.#isClosed = this.#onDrained !== null;
    this.#onDrained?.();
  }

  /** How many waiting calls of a lane could start if the pool had `capacity` connections. */
  #runnable(lane: Lane, capacity: number): number {
    const waiting = this.#waiters[lane].length;
    if (lane === 'worker') return waiting;
    const { write, read, scan } = this.#inUse;
    const unreserved = Math.max(1, capacity - Math.ceil(capacity / 4));
    return Math.max(0, Math.min(waiting, unreserved - write - read - scan, lane === 'scan' ? MAX_SCANS - scan : Infinity));
  }

  #needsConnection(): boolean {
    const { size } = this.options;
    const { worker, write, read, scan } = this.#inUse;
    if (worker + write + read + scan + this.#idle.length + this.#connecting >= size) return false;
    if (this.#failure !== null && (!this.#failure.mayRetry || this.#connecting > 0)) return false;
    return LANES.reduce((sum, lane) => sum + this.#runnable(lane, size), 0) > this.#connecting;
  }

  async #connect(): Promise<void> {
    this.#connecting++;
    try {
      const connection = await this.options.connect((lost) => this.#onLost(lost));
      this.#open.add(connection);
      this.#idle.push({ connection, sinceTick: this.#tick });
      this.#failure = null;
    } catch (error) {
      const canWait = this.#open.size > 0 || this.#connecting > 1 || (isConnectionLimit(error) && this.#onDrained === null);
      this.#failure = { error, mayRetry: !canWait };
      if (!canWait) this.#rejectWaiters(this.#tick, error);
    }
    this.#connecting--;
    this.#dispatch();
  }

  #onLost(connection: C): void {
    if (!this.#open.has(connection)) return;
    this.#open.delete(connection);
    if (this.#idle.some((idle) => idle.connection === connection)) this.#discard(connection);
    this.#dispatch();
  }

  #discard(connection: C): void {
    this.#open.delete(connection);
    this.#idle = this.#idle.filter((idle) => idle.connection !== connection);
    const closed: Promise<void> = connection.close().finally(() => this.#closing.delete(closed));
    this.#closing.add(closed);
    if (this.#failure !== null) this.#failure.mayRetry = true;
  }

  #onTick(): void {
    this.#tick++;
    for (const { connection, sinceTick } of this.#idle) if (this.#tick - sinceTick > MAX_IDLE_TICKS) this.#discard(connection);
    const expiredTick = this.#tick - MAX_WAIT_TICKS;
    if (LANES.some((lane) => (this.#waiters[lane][0]?.sinceTick ?? Infinity) <= expiredTick)) {
      const reason = this.#failure === null ? '' : ` (${messageOf(this.#failure.error)})`;
      const message = `no PostgreSQL connection became free within ${(MAX_WAIT_TICKS * TICK_MS) / 1000} seconds${reason}`;
      this.#rejectWaiters(expiredTick, new OrchdError('storage_busy', message));
    }
    if (this.#failure !== null) this.#failure.mayRetry = true;
    this.#dispatch();
  }

  #rejectWaiters(upToTick: number, error: unknown): void {
    for (const lane of LANES) {
      for (const waiter of this.#waiters[lane]) if (waiter.sinceTick <= upToTick) waiter.reject(error);
      this.#waiters[lane] = this.#waiters[lane].filter(({ sinceTick }) => sinceTick > upToTick);
    }
  }
}

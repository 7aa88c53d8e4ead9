import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { setDeadline } from '../../../runtime/deadline.js';
import { hasCode, OrchdError, type Durability, type StorageCapabilities, type StorageHealth } from '../../../contract/index.js';
import { processWide } from '../../../runtime/process-wide.js';
import { clearInterval, setInterval, sleep } from '../../../runtime/real-time.js';
import { DEFAULT_OUTAGE_WAIT_MS } from '../../../settings/storage.settings.js';
import { Connection } from '../../../remote-protocol/connection.js';
import { ForwardingAdapter } from '../../../remote-protocol/forwarding-adapter.js';
import { invoke, type CallName } from '../../../remote-protocol/protocol.js';
import { execute, type DeletionHistory } from '../../../remote-protocol/repeated-enqueue.js';
import { FIRST_PAUSE_MS, StorageClient } from '../../../remote-protocol/storage-client.js';
import type { WalStorageOptions } from '../journal.js';
import { FolderLockedError } from '../log/disk/folder-lock.js';
import { nodeFileSystem } from '../log/disk/node-file-system.js';
import { WalStorageAdapter } from '../wal.adapter.js';
import { DirectoryOwner } from './directory-owner.js';
import { DirectorySockets, OWNER_SOCKET, peerSocket } from './directory-sockets.js';

export interface SharedDirectoryOptions extends WalStorageOptions {
  /** Calls wait until the directory has had no owner for this long. Claims and settles wait without a limit. Default: 15,000. */
  readonly outageWaitMs?: number;
}

const MAX_PAUSE_MS = 100;
const RESTORE_MS = 2000;
/** A wait is logged only after this long, because processes that start together always wait for the first one's replay. */
const WARN_AFTER_MS = 2000;
const WEAKEST_FIRST: readonly Durability[] = ['os', 'interval', 'fsync'];
/** The directory of each open adapter. The map is shared, because a development server may load a new copy of this module after an edit. */
const openDirectories = processWide('sharedDirectories', new Map<object, string>());

/**
 * A WAL that several processes on one machine use together. The process that gets the directory's lock is the owner, and the others are its
 * clients. When the owner stops or dies, one of them takes over while calls wait. `lockWaitMs` defaults to `Infinity`.
 */
export class SharedDirectoryAdapter extends ForwardingAdapter {
  /** They follow the current owner, which can be another version. */
  capabilities: StorageCapabilities;
  readonly #options: SharedDirectoryOptions;
  /** It is open only in the owner. */
  readonly #wal: WalStorageAdapter;
  readonly #watchers = new Set<Socket>();
  #sockets: DirectorySockets | null = null;
  #owner: DirectoryOwner | null = null;
  #client: StorageClient | null = null;
  #restoreTimer: NodeJS.Timeout | undefined;
  #isDirect = false;
  #waitReason: string | null = null;
  #failure: Error | null = null;
  #leaving: Promise<void> | null = null;

  constructor(options: SharedDirectoryOptions) {
    super();
    this.#options = options;
    this.#wal = new WalStorageAdapter({ ...options, lockWaitMs: 0, watchesProcesses: () => this.#sockets !== null });
    this.capabilities = this.#capabilitiesWith(this.#wal.capabilities);
    this.#wal.subscribe((event) => (event.type === 'failed' ? this.#fail(event.error) : this.emit(event)));
  }

  /** Only the owner knows which jobs were deleted. */
  get deletions(): DeletionHistory | undefined {
    return this.#isDirect ? this.#wal.deletions : undefined;
  }

  health(): StorageHealth {
    const wal = this.#wal.health();
    if (this.lifecycle !== 'open') return { ...this.healthWhileNotOpen(wal.replay ? wal.reason : this.#waitReason), replay: wal.replay };
    if (this.#failure) return { state: 'failed', writable: false, reason: this.#failure.message, replay: null, figures: {} };
    return this.#isDirect ? wal : this.#client!.health();
  }

  protected override async doOpen(): Promise<void> {
    const id = randomBytes(8).toString('hex');
    this.#failure = this.#leaving = null;
    try {
      this.#registerDirectory();
      await this.#listenAsPeer(id);
      const connection = await this.#untilJoined();
      if (connection === null) return;
      this.#client = new StorageClient(connection, {
        id,
        connect: (signal) => this.#takeOverOrConnect(signal),
        capabilities: () => this.capabilities,
        // The owner gets its events from the WAL.
        emit: (event) => (this.#isDirect ? undefined : this.emit(event)),
        outageWaitMs: this.#options.outageWaitMs ?? DEFAULT_OUTAGE_WAIT_MS,
        takesOver: true,
        maxPauseMs: MAX_PAUSE_MS,
      });
    } catch (error) {
      await this.doClose();
      throw error;
    }
  }

  protected override doClose(): Promise<void> {
    return (this.#leaving ??= this.#leave());
  }

  async #leave(): Promise<void> {
    openDirectories.delete(this);
    clearInterval(this.#restoreTimer);
    try {
      // Closing the WAL interrupts a replay that the client is waiting for.
      await Promise.all([this.#client?.close(), this.#isDirect ? null : this.#wal.close()]);
      await (this.#owner?.close() ?? this.#wal.close());
    } finally {
      this.#sockets?.close();
      for (const socket of this.#watchers) socket.destroy();
      this.#sockets = this.#owner = this.#client = null;
      this.#isDirect = false;
    }
  }

  protected override forward(name: CallName, args: readonly unknown[]): Promise<unknown> {
    if (this.#failure) throw new OrchdError('storage_unavailable', this.#failure.message, { cause: this.#failure });
    return this.#isDirect ? invoke(this.#wal, name, args) : this.#client!.call(name, args);
  }

  /** A second queue in one process works, but it usually means that a reload has left the workers of the old code running. */
  #registerDirectory(): void {
    const { dir, warn } = this.#options;
    if ([...openDirectories.values()].includes(resolve(dir))) {
      warn?.(
        'the data directory is already open in this process, and the workers of the earlier queue keep running jobs until it is closed. If a development server reloaded your code, see docs/getting-started/bundlers.md',
        { dir },
      );
    }
    openDirectories.set(this, resolve(dir));
  }

  /** The owner connects to this socket to learn when this process dies. Without sockets, the process can only wait for the lock. */
  async #listenAsPeer(id: string): Promise<void> {
    const { dir, warn } = this.#options;
    try {
      await nodeFileSystem.makeFolder(dir);
      const sockets = (this.#sockets = new DirectorySockets(dir));
      await sockets.listen(peerSocket(id), (socket) => {
        this.#watchers.add(socket.resume().on('error', () => undefined));
        socket.on('close', () => this.#watchers.delete(socket));
      });
      this.#restoreTimer = setInterval(() => sockets.restore(), RESTORE_MS).unref();
    } catch (error) {
      this.#sockets?.close();
      this.#sockets = null;
      warn?.(`the data directory cannot be shared, so only one process can use it at a time: ${(error as Error).message}`, { dir });
    }
  }

  async #untilJoined(): Promise<Connection | null> {
    const { dir, lockWaitMs = Infinity, warn } = this.#options;
    const startMs = performance.now();
    let hasWarned = false;
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      try {
        return await this.#join(() => this.#connectInTime());
      } catch (error) {
        const waitedMs = performance.now() - startMs;
        if (!hasCode(error, 'storage_locked') || waitedMs >= lockWaitMs) throw error;
        this.#waitReason = error.message;
        if (!hasWarned && waitedMs >= WARN_AFTER_MS) warn?.(error.message, { dir });
        hasWarned ||= waitedMs >= WARN_AFTER_MS;
      }
      await sleep(pauseMs);
      if (this.isClosing) throw new OrchdError('not_open', `the storage was closed while it was waiting for ${dir}`);
    }
  }

  async #takeOverOrConnect(signal: AbortSignal): Promise<Connection> {
    try {
      return (await this.#join(() => this.#connect(signal)))!;
    } catch (error) {
      const isTemporary = signal.aborted || hasCode(error, 'storage_locked') || hasCode(error, 'storage_full');
      if (!isTemporary) this.#fail(error as Error);
      throw error;
    }
  }

  /**
   * Connects to the owner, or else becomes the owner. The owner connects to itself, so that its pending claims and subscriptions are repeated like those of any
   * client. Resolves with null if there are no sockets. Rejects with `storage_locked` if the process must try again.
   */
  async #join(connect: () => Promise<Connection | null>): Promise<Connection | null> {
    const sockets = this.#sockets;
    sockets?.restore();
    const connection = await connect();
    if (connection !== null) return connection;
    if (this.#leaving !== null) throw new OrchdError('not_open', 'the storage is closing');
    if (!this.#isDirect) await this.#becomeOwner(sockets);
    const own = await connect();
    if (own === null && sockets !== null) throw this.#waiting('its socket does not accept connections');
    return own;
  }

  /** A frozen owner accepts the connection but sends nothing, which must not block `close` or outlast `lockWaitMs`. */
  #connectInTime(): Promise<Connection | null> {
    const late = new AbortController();
    return this.#connect(late.signal).finally(setDeadline(WARN_AFTER_MS, () => late.abort()));
  }

  async #connect(signal: AbortSignal): Promise<Connection | null> {
    const socket = await this.#sockets?.connect(OWNER_SOCKET).catch(() => undefined);
    const connection = socket && (await Connection.greet(socket, signal).catch(() => undefined));
    if (connection === undefined) return null;
    const { pid, capabilities } = connection.hello;
    if (WEAKEST_FIRST.indexOf(capabilities.durability) >= WEAKEST_FIRST.indexOf(this.capabilities.durability)) {
      this.capabilities = this.#capabilitiesWith(capabilities);
      return connection;
    }
    connection.destroy();
    throw this.#waiting(`its owner, pid ${pid}, has a weaker fsync setting than this process`);
  }

  #capabilitiesWith(owner: StorageCapabilities): StorageCapabilities {
    return { ...owner, durability: this.#wal.capabilities.durability, shared: true, leasesExpire: false, broadcasts: true, exports: false };
  }

  async #becomeOwner(sockets: DirectorySockets | null): Promise<void> {
    await this.#wal.open().catch((error: unknown) => {
      if (!(error instanceof FolderLockedError)) throw error;
      throw this.#waiting(`its owner (${error.holder}) is starting, is blocked or does not share it`);
    });
    // If `close` was called during the replay, the WAL is about to close and would reject the calls of other processes.
    if (this.#leaving !== null) throw new OrchdError('not_open', 'the storage is closing');
    this.#owner = sockets && new DirectoryOwner(this.#wal, sockets);
    this.#isDirect = true;
    // Later calls go straight to the WAL, and would overtake the waiting ones if those went through the socket.
    this.#client?.handOver((name, args) => execute(this.#wal, name, args));
    await this.#owner?.start();
  }

  #waiting(reason: string): OrchdError {
    return new OrchdError('storage_locked', `waiting for the data directory: ${reason}`);
  }

  /** Leaves the directory to the other processes. They requeue this process's jobs, because its socket disappears. */
  #fail(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.emit({ type: 'failed', error });
    if (this.lifecycle === 'open') this.#leaving ??= this.#leave().catch(() => undefined);
  }
}

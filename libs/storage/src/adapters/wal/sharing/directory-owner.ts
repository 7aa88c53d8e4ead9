import type { Socket } from 'node:net';
import type { ClaimRequest, LeaseHolder } from '../../../contract/index.js';
import { sleep } from '../../../runtime/real-time.js';
import type { CallName } from '../../../remote-protocol/protocol.js';
import { StorageServer } from '../../../remote-protocol/storage-server.js';
import type { WalStorageAdapter } from '../wal.adapter.js';
import { isNobodyListening, OWNER_SOCKET, peerSocket, type DirectorySockets } from './directory-sockets.js';

const RETRY_MS = 20;

/**
 * Serves an open WAL to the other processes on its directory. Their leases last as long as they do (R8), so it keeps a connection to the
 * socket of each process that has claimed. A frozen process still accepts connections, and a dead one refuses them.
 */
export class DirectoryOwner {
  readonly #server: StorageServer;
  /** The connection to each watched process. It is null while it is being made. */
  readonly #peers = new Map<string, Socket | null>();
  #closing: Promise<void> | null = null;

  constructor(
    private readonly wal: WalStorageAdapter,
    private readonly sockets: DirectorySockets,
  ) {
    this.#server = new StorageServer(wal);
  }

  async start(): Promise<void> {
    for (const { holder } of this.wal.storedLeases()) this.#watch(holder);
    await this.sockets.listen(OWNER_SOCKET, (socket) => this.#server.accept(socket, (name, args, run) => this.#intercept(name, args, run)));
    await this.sockets.removeStale().catch(() => undefined);
  }

  /** Closes the WAL too. The socket is deleted first, because it belongs to the next owner once the lock is released. */
  close(): Promise<void> {
    this.sockets.stopListening(OWNER_SOCKET);
    for (const socket of this.#peers.values()) socket?.destroy();
    return (this.#closing ??= this.#server.close(() => this.wal.close()));
  }

  async #intercept(name: CallName, args: readonly unknown[], run: () => Promise<unknown>): Promise<unknown> {
    const result = await run();
    // This follows the claim, because its process may have died while it was waiting.
    if (name === 'claim') this.#watch((args[0] as ClaimRequest).holder!);
    return result;
  }

  #watch(holder: LeaseHolder): void {
    const peer = peerOf(holder);
    if (peer === null || this.#peers.has(peer)) return;
    this.#peers.set(peer, null);
    void this.#requeueWhenDead(peer);
  }

  async #requeueWhenDead(peer: string): Promise<void> {
    while (this.#closing === null) {
      try {
        const socket = await this.sockets.connect(peerSocket(peer));
        this.#peers.set(peer, socket);
        if (this.#closing !== null) socket.destroy();
        await new Promise((resolve) => socket.resume().on('error', resolve).on('close', resolve));
      } catch (error) {
        if (isNobodyListening(error)) break;
        await sleep(RETRY_MS, undefined, { ref: false });
      }
    }
    this.#peers.delete(peer);
    if (this.#closing !== null) return;
    const leases = this.wal.storedLeases().filter(({ holder }) => peerOf(holder) === peer);
    // A requeue fails only if the WAL has failed, and the next owner then repeats it.
    await Promise.allSettled([...leases.map((lease) => this.wal.requeue(lease, 'lease_expired')), this.sockets.remove(peerSocket(peer))]);
  }
}

/** Returns the id of the process whose lifetime the lease has, or null if the lease expires by time. */
function peerOf([key, leaseMs]: LeaseHolder): string | null {
  return leaseMs === 0 ? (/^[0-9a-f]{16}(?=:)/.exec(key)?.[0] ?? null) : null;
}

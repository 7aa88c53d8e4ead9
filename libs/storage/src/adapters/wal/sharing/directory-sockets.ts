import { randomUUID } from 'node:crypto';
import { closeSync, existsSync, lstatSync, openSync, symlinkSync, unlinkSync } from 'node:fs';
import { lstat, readdir, rm } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import path from 'node:path';
import { once } from 'node:events';

export const OWNER_SOCKET = 'orchd.sock';
const PEER_SOCKET = /^peer-([0-9a-f]{16})\.sock$/;
/** The shortest limit is that of macOS. Node silently truncates a longer path, and would create the socket in another directory. */
const MAX_PATH_BYTES = 103;
/** A younger socket may belong to a process that has created it but is not listening yet. */
const STALE_MS = 60_000;

export function peerSocket(id: string): string {
  return `peer-${id}.sock`;
}

/** Returns true if a failed connection proves that no process is listening. */
export function isNobodyListening(error: unknown): boolean {
  return ['ECONNREFUSED', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '');
}

/** The Unix sockets in a data directory. None of them keeps the process alive. */
export class DirectorySockets {
  readonly #listeners = new Map<string, { server: Server; readonly onSocket: (socket: Socket) => void }>();
  /** The directory, or a shorter path that leads to it. */
  #base: string;
  /** The directory, if `#base` is a symbolic link to it. */
  #linkTarget: string | undefined;
  readonly #descriptor: number | undefined;

  /** Throws if the directory cannot have sockets. */
  constructor(dir: string) {
    if (process.platform === 'win32') throw new Error('Windows has no Unix sockets');
    this.#base = path.resolve(dir);
    if (Buffer.byteLength(this.#path(peerSocket('0'.repeat(16)))) <= MAX_PATH_BYTES) return;
    if (existsSync('/proc/self/fd')) {
      this.#descriptor = openSync(dir, 'r');
      this.#base = `/proc/self/fd/${this.#descriptor}`;
    } else {
      this.#linkTarget = this.#base;
      this.#base = shortLinkTo(this.#linkTarget);
    }
  }

  async connect(name: string): Promise<Socket> {
    this.#restoreLink();
    const socket = connect(this.#path(name)).unref();
    await once(socket, 'connect');
    return socket;
  }

  /** Replaces a file with this name, so the caller must be the only process that may use the name. */
  async listen(name: string, onSocket: (socket: Socket) => void): Promise<void> {
    this.#restoreLink();
    await this.remove(name);
    this.#listeners.set(name, { server: this.#server(name, onSocket), onSocket });
    await once(this.#listeners.get(name)!.server, 'listening');
  }

  /** Creates the sockets again that were deleted, for example by a cleaner of temporary files. */
  restore(): void {
    try {
      this.#restoreLink();
    } catch {
      // The sockets still work for other processes, and the next call tries again.
      return;
    }
    for (const [name, listener] of this.#listeners) {
      if (existsSync(this.#path(name))) continue;
      listener.server.close();
      listener.server = this.#server(name, listener.onSocket);
    }
  }

  /** Deletes the socket immediately. Its connections stay open. */
  stopListening(name: string): void {
    this.#listeners.get(name)?.server.close();
    this.#listeners.delete(name);
  }

  remove(name: string): Promise<void> {
    return rm(this.#path(name), { force: true });
  }

  /** Deletes the sockets that killed processes have left behind. */
  async removeStale(): Promise<void> {
    for (const name of await readdir(this.#base)) {
      if (!PEER_SOCKET.test(name)) continue;
      try {
        if (Date.now() - (await lstat(this.#path(name))).mtimeMs > STALE_MS) (await this.connect(name)).destroy();
      } catch (error) {
        if (isNobodyListening(error)) await this.remove(name);
      }
    }
  }

  close(): void {
    for (const name of this.#listeners.keys()) this.stopListening(name);
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    if (this.#linkTarget !== undefined && isOwnFile(this.#base)) unlinkSync(this.#base);
    this.#linkTarget = undefined;
  }

  /** Replaces a link that a cleaner of temporary files has deleted, because every process would seem dead without it. */
  #restoreLink(): void {
    if (this.#linkTarget !== undefined && !isOwnFile(this.#base)) this.#base = shortLinkTo(this.#linkTarget);
  }

  #server(name: string, onSocket: (socket: Socket) => void): Server {
    const server = createServer((socket) => onSocket(socket.unref())).on('error', () => undefined);
    // Without `exclusive`, the primary process of a cluster would own the socket.
    return server.listen({ path: this.#path(name), exclusive: true }).unref();
  }

  #path(name: string): string {
    return path.join(this.#base, name);
  }
}

/** Avoids `os.tmpdir()`, whose path can itself be too long on macOS. */
function shortLinkTo(dir: string): string {
  const link = `/tmp/orchd-${randomUUID()}`;
  symlinkSync(dir, link);
  return link;
}

/** Any user can reuse the name of a deleted file in /tmp. */
function isOwnFile(file: string): boolean {
  return lstatSync(file, { throwIfNoEntry: false })?.uid === process.geteuid!();
}

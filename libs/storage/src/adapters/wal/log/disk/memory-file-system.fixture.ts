import { Inode, type MemoryDisk } from './memory-disk.fixture.js';
import type { FileFacts, FileSystem, OpenFile, OpenFolder } from './file-system.js';

export interface Call {
  method: string;
  path: string;
  /** The first call has number 1. */
  number: number;
  /** True for a blocking call. */
  blocking: boolean;
}

/** `short` stops a write halfway without an error. Any other value is the `code` of the error. */
export type Fault = (call: Call) => string | undefined;

/** One process's view of a MemoryDisk. Any call can be made to fail, and syncs can be delayed. */
export class MemoryFileSystem implements FileSystem {
  readonly calls: Call[] = [];
  fault: Fault = () => undefined;
  /** A file sync finishes when this resolves, and fails when it rejects. */
  gate: (() => Promise<void>) | undefined;
  /** The value that `timeSync` returns. */
  syncMs = 1;
  readonly #life: number;

  constructor(readonly disk: MemoryDisk) {
    this.#life = disk.life;
  }

  async makeFolder(path: string): Promise<void> {
    await this.enter('makeFolder', path);
    this.disk.folders.add(path);
  }

  async openFolder(path: string): Promise<OpenFolder> {
    await this.enter('openFolder', path);
    return {
      sync: async () => {
        await this.enter('syncFolder', path);
        this.disk.syncFolder(path);
      },
      close: async () => undefined,
    };
  }

  async list(folder: string): Promise<string[]> {
    await this.enter('list', folder);
    return [...this.disk.names.keys()].filter((name) => name.startsWith(`${folder}/`)).map((name) => name.slice(folder.length + 1));
  }

  async look(path: string): Promise<FileFacts> {
    await this.enter('look', path);
    const inode = this.#inode(path);
    const names = [...this.disk.names.values()].filter((named) => named === inode).length;
    return { bytes: inode.cache.length, names, isRegular: !inode.isPipe };
  }

  async open(path: string, mode: 'read' | 'write' | 'create'): Promise<OpenFile> {
    await this.enter('open', path);
    const inode = this.disk.names.get(path);
    if (mode === 'create') {
      if (inode) throw systemError('EEXIST', path);
      return new MemoryFile(this, path, this.#make(path));
    }
    if (!inode) throw systemError('ENOENT', path);
    if (inode.isPipe) throw new Error(`${path} is not a regular file`);
    return new MemoryFile(this, path, inode);
  }

  async openLocked(path: string): Promise<OpenFile | undefined> {
    await this.enter('openLocked', path);
    const inode = this.disk.names.get(path) ?? this.#make(path);
    if (inode.locked) return undefined;
    inode.locked = true;
    return new MemoryFile(this, path, inode, true);
  }

  readNow(path: string, into: Buffer, position: number): number {
    this.enterNow('readNow', path);
    return this.#inode(path)
      .cache.subarray(position, position + into.length)
      .copy(into);
  }

  async link(from: string, to: string): Promise<void> {
    await this.enter('link', to);
    if (this.disk.names.has(to)) throw systemError('EEXIST', to);
    this.disk.setName(to, this.#inode(from));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.enter('rename', to);
    this.disk.setName(to, this.#inode(from));
    this.disk.setName(from, undefined);
  }

  async unlink(path: string): Promise<void> {
    await this.enter('unlink', path);
    this.#inode(path);
    this.disk.setName(path, undefined);
  }

  async freeBytes(folder: string): Promise<number> {
    await this.enter('freeBytes', folder);
    return Math.min(Number.MAX_SAFE_INTEGER, this.disk.capacityBytes - this.disk.usedBytes);
  }

  /** Returns `short` if a write should stop halfway. */
  async enter(method: string, path: string): Promise<'short' | undefined> {
    const fault = this.#faultOf(method, path, false);
    await Promise.resolve();
    this.assertAlive(path);
    return this.#verdict(fault, method, path);
  }

  /** The variant for blocking calls. */
  enterNow(method: string, path: string): 'short' | undefined {
    return this.#verdict(this.#faultOf(method, path, true), method, path);
  }

  #faultOf(method: string, path: string, blocking: boolean): string | undefined {
    this.assertAlive(path);
    const call = { method, path, number: this.calls.length + 1, blocking };
    this.calls.push(call);
    return this.fault(call);
  }

  #verdict(fault: string | undefined, method: string, path: string): 'short' | undefined {
    if (fault !== undefined && (fault !== 'short' || method !== 'write')) throw systemError(fault === 'short' ? 'EIO' : fault, path);
    return fault === 'short' ? 'short' : undefined;
  }

  /** A process does nothing more after it was killed or its machine lost power. */
  assertAlive(path: string): void {
    if (!this.isAlive) throw systemError('ESTALE', path);
  }

  get isAlive(): boolean {
    return this.disk.life === this.#life;
  }

  #inode(path: string): Inode {
    const inode = this.disk.names.get(path);
    if (!inode) throw systemError('ENOENT', path);
    return inode;
  }

  #make(path: string): Inode {
    const inode = new Inode();
    this.disk.setName(path, inode);
    return inode;
  }
}

class MemoryFile implements OpenFile {
  #open = true;

  constructor(
    private readonly fs: MemoryFileSystem,
    private readonly path: string,
    private readonly inode: Inode,
    private readonly holdsLock = false,
  ) {}

  async read(into: Buffer, position: number): Promise<number> {
    await this.#enter('read');
    return this.inode.cache.copy(into, 0, position, position + into.length);
  }

  async write(from: Buffer, length: number, position: number): Promise<number> {
    return this.#write(await this.#enter('write'), from, length, position);
  }

  writeNow(from: Buffer, length: number, position: number): number {
    this.#assertOpen();
    return this.#write(this.fs.enterNow('write', this.path), from, length, position);
  }

  #write(fault: 'short' | undefined, from: Buffer, length: number, position: number): number {
    const wanted = fault === 'short' ? Math.floor(length / 2) : length;
    const count = this.fs.disk.write(this.inode, from.subarray(0, wanted), position);
    if (count === 0 && wanted > 0) throw systemError('ENOSPC', this.path);
    return count;
  }

  async sync(): Promise<void> {
    const covered = this.fs.disk.beginSync(this.inode);
    try {
      await this.#enter('sync');
      await this.fs.gate?.();
      this.fs.assertAlive(this.path);
    } catch (error) {
      // A kill loses nothing, because the kernel still writes the process's data to the disk.
      if (this.fs.isAlive) this.fs.disk.forgetSync(covered);
      throw error;
    }
    this.fs.disk.endSync(covered);
  }

  timeSync(): number {
    this.fs.disk.endSync(this.fs.disk.beginSync(this.inode));
    return this.fs.syncMs;
  }

  async truncate(length: number): Promise<void> {
    await this.#enter('truncate');
    if (!this.fs.disk.truncate(this.inode, length)) throw systemError('ENOSPC', this.path);
  }

  async size(): Promise<number> {
    await this.#enter('size');
    return this.inode.cache.length;
  }

  async hasName(path: string): Promise<boolean> {
    await this.#enter('hasName');
    return this.fs.disk.names.get(path) === this.inode;
  }

  async close(): Promise<void> {
    this.#open = false;
    if (this.holdsLock) this.inode.locked = false;
  }

  #assertOpen(): void {
    if (!this.#open) throw systemError('EBADF', this.path);
  }

  #enter(method: string): Promise<'short' | undefined> {
    this.#assertOpen();
    return this.fs.enter(method, this.path);
  }
}

export function systemError(code: string, path: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}

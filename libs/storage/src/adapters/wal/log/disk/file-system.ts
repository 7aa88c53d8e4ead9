import path from 'node:path';
import { draftName } from '../segments/file-names.js';

/**
 * The file operations that the log needs. Tests supply an implementation that fails, tears writes, fills up or loses unsynced data. A
 * failure is a rejection with the operating system's `code`, such as `ENOSPC`, `EIO` or `EEXIST`.
 */
export interface FileSystem {
  /**
   * Creates the directory (mode 0700) and any missing parents, and syncs the name of each directory that it creates. On a real disk, an empty
   * directory also gets a `.gitignore`.
   */
  makeFolder(path: string): Promise<void>;
  openFolder(path: string): Promise<OpenFolder>;
  /** Lists the file names, in no particular order. */
  list(folder: string): Promise<string[]>;
  /** Returns a file's metadata without opening it, because opening a pipe could block forever. */
  look(path: string): Promise<FileFacts>;
  /**
   * `create` creates a file (mode 0600) and fails with `EEXIST` if it exists. The other modes fail with `ENOENT` if the file is missing,
   * and fail immediately if it is not a regular file.
   */
  open(path: string, mode: 'read' | 'write' | 'create'): Promise<OpenFile>;
  /**
   * Opens a file and locks it until it is closed or the process dies. An exclusive lock creates the file if it is missing. Resolves with
   * undefined if another process holds a conflicting lock.
   */
  openLocked(path: string, sharing: 'exclusive' | 'shared'): Promise<OpenFile | undefined>;
  /** Checks whether the caller's exclusive lock on a file keeps other processes out. Without this method, locks are trusted. */
  isLockEnforced?(path: string): Promise<boolean>;
  /**
   * Opens a file, fills `into` from `position` and closes the file, all without yielding. Returns the byte count, which is smaller only at the
   * end of the file. Without this method, the payloads and results of finished jobs stay in memory.
   */
  readNow?(path: string, into: Buffer, position: number): number;
  /** Creates a hard link. Fails with `EEXIST` instead of replacing a file. */
  link(from: string, to: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  unlink(path: string): Promise<void>;
  /** Returns how many bytes this process can still write. */
  freeBytes(folder: string): Promise<number>;
}

export interface FileFacts {
  bytes: number;
  /** The number of hard links to the file. */
  names: number;
  /** False for a directory, pipe, socket or device. */
  isRegular: boolean;
}

/** Files that were created, renamed or removed in a directory survive a power cut once `sync` has resolved. */
export interface OpenFolder {
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface OpenFile {
  /** Fills `into`, starting at `position` in the file. Resolves with the byte count, which is smaller only at the end of the file. */
  read(into: Buffer, position: number): Promise<number>;
  /** Writes the first `length` bytes and resolves with the number written. A disk that is filling up can write fewer without an error. */
  write(from: Buffer, length: number, position: number): Promise<number>;
  /**
   * The blocking form of `write`. The page cache accepts a few kilobytes in microseconds, which is much faster than a round trip through
   * the thread pool. Throws if `write` would reject.
   */
  writeNow(from: Buffer, length: number, position: number): number;
  /** Syncs the content and size of the file (fdatasync). */
  sync(): Promise<void>;
  /** Runs a blocking sync and returns its duration in ms. A round trip through the thread pool would hide a sync that does nothing. */
  timeSync(): number;
  truncate(length: number): Promise<void>;
  size(): Promise<number>;
  /** Checks whether `path` still refers to this file. */
  hasName(path: string): Promise<boolean>;
  close(): Promise<void>;
}

/** Avoids `instanceof`, because a system error can come from another realm, such as a test runner or a worker. */
export function errorCode(error: unknown): string | undefined {
  return typeof error === 'object' && error !== null && 'code' in error && typeof error.code === 'string' ? error.code : undefined;
}

/** Checks whether an open file was deleted or replaced, in which case writes to it are lost. An error proves neither. */
export async function isGone(file: OpenFile, path: string): Promise<boolean> {
  return !(await file.hasName(path).catch(() => true));
}

/** Continues after a short write, so that a full disk reports its own error. */
export async function writeAll(file: OpenFile, bytes: Buffer, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const count = await file.write(bytes.subarray(done), bytes.length - done, position + done);
    if (count === 0) throw new Error(`No more bytes could be written at offset ${position + done}.`);
    done += count;
  }
}

/** Writes the chunks one after another, and resolves with the position after the last one. */
export async function writeChunks(file: OpenFile, chunks: Iterable<Buffer>, position: number): Promise<number> {
  let end = position;
  for (const chunk of chunks) {
    await writeAll(file, chunk, end);
    end += chunk.length;
  }
  return end;
}

export async function withFile<T>(
  fs: FileSystem,
  filePath: string,
  mode: 'read' | 'write',
  use: (file: OpenFile) => Promise<T>,
): Promise<T> {
  const file = await fs.open(filePath, mode);
  return use(file).finally(() => file.close());
}

/** Resolves with the whole content of a file, or with null if the file does not exist. */
export async function readFile(fs: FileSystem, dir: string, name: string): Promise<Buffer | null> {
  try {
    return await withFile(fs, path.join(dir, name), 'read', async (file) => {
      const bytes = Buffer.alloc(await file.size());
      return bytes.subarray(0, await file.read(bytes, 0));
    });
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return null;
    throw error;
  }
}

/** Creates or replaces a file atomically, and resolves with its size when it would survive a power cut. */
export async function replaceFile(fs: FileSystem, dir: string, name: string, content: Buffer | Iterable<Buffer>): Promise<number> {
  const draft = path.join(dir, draftName(name));
  await fs.unlink(draft).catch((error: unknown) => {
    if (errorCode(error) !== 'ENOENT') throw error;
  });
  const file = await fs.open(draft, 'create');
  let size: number;
  try {
    size = await writeChunks(file, Buffer.isBuffer(content) ? [content] : content, 0);
    await file.sync();
  } catch (error) {
    // The draft may have taken the last space on the disk.
    await fs.unlink(draft).catch(() => undefined);
    throw error;
  } finally {
    await file.close();
  }
  await fs.rename(draft, path.join(dir, name));
  const folder = await fs.openFolder(dir);
  await folder.sync().finally(() => folder.close());
  return size;
}

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { errorCode } from './file-system.js';

type Sharing = 'exclusive' | 'shared';

const FILE_MODE = 0o600;
const { O_CREAT, O_RDONLY, O_RDWR } = fs.constants;
const [open, close] = [promisify(fs.open), promisify(fs.close)];

/**
 * These systems can lock a file while opening it. macOS and FreeBSD use O_EXLOCK or O_SHLOCK with O_NONBLOCK, which is equivalent to
 * flock(2). Windows uses libuv's UV_FS_O_EXLOCK, which shares the file with no other handle.
 */
const LOCK_FLAGS: Partial<Record<NodeJS.Platform, Record<Sharing, number>>> = {
  darwin: { exclusive: 0x24, shared: 0x14 },
  freebsd: { exclusive: 0x24, shared: 0x14 },
  win32: { exclusive: 0x10000000, shared: 0 },
};
const HELD_BY_ANOTHER = ['EAGAIN', 'EBUSY'];
const OWN_DESCRIPTORS = '/proc/self/fd';
/** With these NFS and SMB mount options, a lock excludes only the processes of the same machine. */
const LOCAL_LOCKS = /,(nolock|local_lock=all|nobrl)(,|$)/;

/**
 * Opens and locks a file. The kernel holds the lock until the descriptor is closed or the process dies. An exclusive lock creates the file
 * if it is missing. Resolves with undefined if another process holds a conflicting lock.
 */
export async function openLocked(file: string, sharing: Sharing): Promise<number | undefined> {
  const flags = sharing === 'exclusive' ? O_RDWR | O_CREAT : O_RDONLY;
  const lockFlags = LOCK_FLAGS[process.platform];
  if (lockFlags !== undefined) {
    return open(file, flags | lockFlags[sharing], FILE_MODE).catch((error: unknown) => {
      if (HELD_BY_ANOTHER.includes(errorCode(error) ?? '')) return undefined;
      throw error;
    });
  }
  const descriptor = await open(file, flags, FILE_MODE);
  try {
    if (await lock(descriptor, sharing)) return descriptor;
  } catch (error) {
    await close(descriptor);
    throw error;
  }
  await close(descriptor);
  return undefined;
}

/** Returns false if the exclusive lock that the caller holds on `file` does not keep every other process out. */
export async function isLockEnforced(file: string): Promise<boolean> {
  const second = await openLocked(file, 'exclusive');
  if (second === undefined) return !LOCAL_LOCKS.test(await mountOf(file).catch(() => ''));
  await close(second);
  return false;
}

/** Returns the line of the mount table for the volume of a file. Rejects if the system has no /proc. */
async function mountOf(file: string): Promise<string> {
  const mounts = await fs.promises.readFile('/proc/self/mountinfo', 'utf8');
  const descriptor = await open(dirname(file), O_RDONLY);
  const info = await fs.promises.readFile(`/proc/self/fdinfo/${descriptor}`, 'utf8').finally(() => close(descriptor));
  const [, id = ''] = /^mnt_id:\s*(\d+)/m.exec(info) ?? [];
  return mounts.split('\n').find((line) => line.startsWith(`${id} `)) ?? '';
}

/** Returns true if any thread of this process has the file open, and undefined if the system does not list open files in /proc. */
export async function isOpenInThisProcess(file: string): Promise<boolean | undefined> {
  const { readdir, readlink, realpath } = fs.promises;
  try {
    const links = (await readdir(OWN_DESCRIPTORS)).map((descriptor) => readlink(`${OWN_DESCRIPTORS}/${descriptor}`).catch(() => undefined));
    return (await Promise.all(links)).includes(await realpath(file));
  } catch {
    return undefined;
  }
}

/**
 * Takes both locks that exist on Linux: that of the addon, which Alpine lacks, and flock(2), whose program minimal images lack. The two
 * do not exclude each other, so a process must get each one that it has.
 */
async function lock(descriptor: number, sharing: Sharing): Promise<boolean> {
  // The addon calls a libuv function that Deno lacks, which kills the process instead of throwing.
  const addon = 'deno' in process.versions ? undefined : await import('fs-native-extensions').catch(() => undefined);
  if (addon?.tryLock(descriptor, { shared: sharing === 'shared' }) === false) return false;
  try {
    return await flock(descriptor, sharing);
  } catch (error) {
    // The `flock` program is missing, or the volume does not support this kind of lock.
    if (addon !== undefined) return true;
    if (errorCode(error) !== 'ENOENT') throw error;
    throw new Error('install either the fs-native-extensions package or the flock program (util-linux, BusyBox)', { cause: error });
  }
}

/**
 * Node has no binding for flock(2), so this runs the `flock` program, which ships with Debian, Alpine (BusyBox) and others. The lock
 * belongs to the open file rather than to a process, so it remains after the program exits.
 */
async function flock(descriptor: number, sharing: Sharing): Promise<boolean> {
  const program = spawn('flock', [sharing === 'exclusive' ? '-x' : '-s', '-n', '3'], { stdio: ['ignore', 'ignore', 'pipe', descriptor] });
  const [stderr] = await Promise.all([text(program.stdio[2]!), once(program, 'close')]);
  const { exitCode } = program;
  if (exitCode === 0) return true;
  // Both implementations exit with 1 and print nothing if another process holds the lock.
  if (exitCode === 1 && stderr === '') return false;
  throw new Error(`the flock program failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}

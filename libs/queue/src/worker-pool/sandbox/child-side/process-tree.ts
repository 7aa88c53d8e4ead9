import { execFile } from 'node:child_process';
import { join } from 'node:path';

// Windows has no process groups, and does not give an orphan a new parent. This file handles both differences.

const TASKKILL_TIMEOUT_MS = 2000;
/** This is captured when the module loads, because a handler can replace it. */
const kill = process.kill.bind(process);

/** On Windows, a pending read blocks every write to the same pipe unless the pipe is overlapped. */
export const DUPLEX_PIPE = process.platform === 'win32' ? 'overlapped' : 'pipe';

/**
 * Kills a detached process and the processes that it has spawned.
 *
 * @param hasExited Windows reuses a pid quickly, so nothing is killed there once this returns true.
 */
export function killTree(pid: number, hasExited = (): boolean => false): void {
  if (process.platform !== 'win32') return killIfAlive(-pid);
  if (hasExited()) return;
  // Windows would search the working directory first for a program without a path.
  const program = process.env.SystemRoot ? join(process.env.SystemRoot, 'System32', 'taskkill.exe') : 'taskkill';
  try {
    execFile(program, ['/pid', String(pid), '/t', '/f'], { windowsHide: true, timeout: TASKKILL_TIMEOUT_MS }, (error) => {
      if (error && !hasExited()) killIfAlive(pid);
    });
  } catch {
    killIfAlive(pid);
  }
}

/** Returns true if the process that spawned this one has exited. */
export function isOrphan(parent: number): boolean {
  if (process.platform !== 'win32') return process.ppid !== parent;
  try {
    return !kill(parent, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
}

function killIfAlive(pid: number): void {
  try {
    kill(pid, 'SIGKILL');
  } catch {
    // The process has exited, or the group is empty.
  }
}

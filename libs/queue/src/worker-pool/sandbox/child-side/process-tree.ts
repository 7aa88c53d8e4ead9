import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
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
 * @param hasExited Once this returns true, the pid may have been reused, so only the process group is killed. Windows has none.
 */
export function killTree(pid: number, hasExited = (): boolean => false): void {
  if (process.platform !== 'win32') {
    const tree = process.platform === 'linux' && !hasExited() ? withDescendants(pid) : [pid];
    // Parents are killed first, so that they cannot restart their children. A process that kills itself has to be last.
    if (pid === process.pid) tree.reverse();
    // Killing whole groups also covers the processes that have started since the scan.
    for (const member of tree) killIfAlive(-member);
    return;
  }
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

/** Lists a process and its descendants, parents first. An orphan counts as a child of its session's leader. */
function withDescendants(root: number): number[] {
  const processes = listProcesses();
  const tree = new Set([root]);
  for (const member of tree) {
    for (const { pid, parent, session } of processes) if (parent === member || session === member) tree.add(pid);
  }
  return [...tree];
}

/** Scans all of `/proc`, because not every kernel lists the children of a process. */
function listProcesses(): { pid: number; parent: number; session: number }[] {
  const pids = orEmpty(() => readdirSync('/proc').map(Number).filter(Number.isInteger));
  return pids.flatMap((pid) =>
    orEmpty(() => {
      const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
      // The fields follow the program's name, which can contain spaces and parentheses.
      const [, parent, , session] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
      return [{ pid, parent: Number(parent), session: Number(session) }];
    }),
  );
}

/** A process can exit during the scan, and `/proc` may be missing or restricted. */
function orEmpty<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch {
    return [];
  }
}

function killIfAlive(pid: number): void {
  try {
    kill(pid, 'SIGKILL');
  } catch {
    // The process has exited, or the group is empty.
  }
}

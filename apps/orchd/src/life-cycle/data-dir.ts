import { accessSync, constants, mkdirSync, rmdirSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { CommandError } from '../cli/command-error.js';
import { EXIT } from './exit-codes.js';

/**
 * Checks, before the port is bound, that the data directory is readable and writable, and creates it with mode 0700 if necessary. No file
 * is opened, so a directory that belongs to a running process is not disturbed.
 *
 * @returns a function that removes the created directories if they are still empty, for a start that fails later
 */
export function prepareDataDir(dir: string): () => void {
  const path = resolve(dir);
  const created: string[] = [];
  try {
    createDirectory(path, created);
    if (!statSync(path).isDirectory()) throw new Error('it is not a directory');
    accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (error) {
    removeDirectories(created);
    const { code = '', message } = error as NodeJS.ErrnoException;
    const reason = REASONS[code] ?? message;
    throw new CommandError(EXIT.storageFailed, `cannot use the data directory ${path} (--data-dir): ${reason}`, { cause: error });
  }
  return () => removeDirectories(created);
}

/** Avoids mkdir's `recursive` option, which loops forever on Node 26.1 under a directory that accepts no entries, such as /proc. */
function createDirectory(path: string, created: string[]): void {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Windows reports EPERM for the root of a drive.
    if (code === 'EEXIST' || dirname(path) === path) return;
    if (code !== 'ENOENT') throw error;
    createDirectory(dirname(path), created);
    mkdirSync(path, { mode: 0o700 });
  }
  created.push(path);
}

function removeDirectories(created: readonly string[]): void {
  try {
    for (const folder of created.toReversed()) rmdirSync(folder);
  } catch {
    // Another process has started to use the directory.
  }
}

const REASONS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EEXIST: 'it is not a directory',
  ENOTDIR: 'a part of its path is not a directory',
  EROFS: 'the file system is read-only',
  ENOENT: 'a directory cannot be created there',
  ENOSPC: 'the disk is full',
};

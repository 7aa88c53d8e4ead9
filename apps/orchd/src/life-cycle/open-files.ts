import { readFileSync } from 'node:fs';

/** With a lower limit the frameworks fail to load, with errors that do not mention the limit. */
export const MIN_OPEN_FILES = 400;
/** These descriptors are kept free for the storage, the handlers and their modules. */
const RESERVED = 128;

/** Returns how many files and connections this process may have open, or null on systems other than Linux. */
export function openFilesLimit(): number | null {
  try {
    const [, limit] = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return limit === undefined ? null : Number(limit);
  } catch {
    return null;
  }
}

/** Further connections are rejected, because without free descriptors the WAL could not grow and no handler could start. */
export function maxConnections(): number {
  return (openFilesLimit() ?? Infinity) - RESERVED;
}

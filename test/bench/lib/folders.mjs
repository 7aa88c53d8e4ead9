import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Creates the directory of one run, which is deleted when the process exits. `BENCH_DIR` selects its disk. */
export function workFolder() {
  const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'orchd-bench-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Creates an empty subdirectory, and returns it with a function that deletes it. */
export function freshFolder(parent) {
  const folder = mkdtempSync(join(parent, 'data-'));
  return { folder, remove: () => rmSync(folder, { recursive: true, force: true }) };
}

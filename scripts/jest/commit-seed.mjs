// Derives a seed from the commit, so that each commit explores new random cases and a second run of it repeats them.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../run.mjs';

/** Returns a whole number of at most nine digits. A copy without Git history uses its changelog instead of the commit. */
export function deriveSeed() {
  const git = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: root });
  const source = git.status === 0 ? git.stdout : readFileSync(join(root, 'CHANGELOG.md'));
  return createHash('sha256').update(source).digest().readUInt32BE() % 1e9;
}

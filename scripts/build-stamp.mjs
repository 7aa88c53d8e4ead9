// Digests of the build's inputs and outputs, which show whether a build is still current. Paths are relative to the working directory.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The entries of a directory that a digest skips. */
const SKIPPED = /^(dist|node_modules|\.tsbuildinfo)$|\.(spec|fixture)\.ts$/;

/** The file in which the build records the digest of `libs`, followed by that of the compiled libraries. */
export const LIBS_STAMP = 'node_modules/.cache/orchd/libs-stamp';

export function filesIn(path) {
  if (!existsSync(path)) return [];
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path).flatMap((name) => (SKIPPED.test(name) ? [] : filesIn(join(path, name))));
}

export function digestOf(paths) {
  const hash = createHash('sha256');
  for (const file of paths.flatMap(filesIn)) hash.update(`\0${file}\0`).update(readFileSync(file));
  return hash.digest('hex');
}

export function digestOfCompiledLibs() {
  return digestOf(readdirSync('libs').map((name) => join('libs', name, 'dist')));
}

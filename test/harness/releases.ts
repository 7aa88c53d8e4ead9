// Earlier releases, which are built from the history of this repository.
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type * as current from 'orchd';
import type { createStorage } from 'orchd/storage';
import type { Need } from './describe-with.js';

const COMMITS = { '0.4.0': 'f4bfb7b', '0.5.0': 'fcfe8fe', '0.6.0': '413111a' };
const ROOT = join(import.meta.dirname, '../..');
const ENTRY = `export * from './libs/queue/src/standalone/index.ts'; export { createStorage } from './libs/storage/src/storage.factory.ts';`;
/** A commit never changes, so a bundle stays valid until this file does. */
const RECIPE = createHash('sha256')
  .update(readFileSync(import.meta.filename))
  .digest('hex')
  .slice(0, 8);

export type Release = keyof typeof COMMITS;
type Exports = typeof current & { createStorage: typeof createStorage };

export function historyUpTo(release: Release): Need {
  return {
    name: `the history up to ${COMMITS[release]}`,
    met: spawnSync('git', ['cat-file', '-e', `${COMMITS[release]}^{commit}`], { cwd: ROOT }).status === 0,
    optional: true, // A shallow clone lacks the commit.
  };
}

/** Builds the release unless another test file has done so. */
export async function importRelease(release: Release): Promise<Exports> {
  const file = join(ROOT, 'node_modules/.cache/releases', `${release}-${RECIPE}.mjs`);
  if (!existsSync(file)) bundle(COMMITS[release], file);
  return (await import(file)) as Exports;
}

/** Jest would resolve the imports between the old packages to the current ones, so they are bundled. */
function bundle(commit: string, file: string): void {
  const directory = mkdtempSync(join(tmpdir(), 'orchd-release-'));
  try {
    const archive = execFileSync('git', ['archive', commit, 'libs/storage/src', 'libs/queue/src'], { cwd: ROOT, maxBuffer: 2 ** 26 });
    execFileSync('tar', ['-x', '-C', directory], { input: archive });
    const paths = { '@orchd/storage': ['./libs/storage/src/index.ts'], '@orchd/storage/*': ['./libs/storage/src/*.ts'] };
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions: { paths, experimentalDecorators: true } }));
    // Test files run in parallel, so none may see a partly written bundle.
    const draft = `${file}.${process.pid}`;
    const flags = ['--bundle', '--packages=external', '--platform=node', '--format=esm', `--outfile=${draft}`, '--log-level=error'];
    execFileSync(join(ROOT, 'node_modules/.bin/esbuild'), flags, { cwd: directory, input: ENTRY });
    renameSync(draft, file);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

import { execFileSync, spawnSync } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type * as current from 'orchd';
import type { Need } from './describe-with.js';

/** Version 0.4.0. Its sources come from the history of this repository. */
const RELEASE = 'f4bfb7b';
const ROOT = join(import.meta.dirname, '../..');
export const HISTORY: Need = {
  name: `the history up to ${RELEASE}`,
  met: spawnSync('git', ['cat-file', '-e', `${RELEASE}^{commit}`], { cwd: ROOT }).status === 0,
  optional: true, // A shallow clone lacks the commit.
};

/** Jest would resolve the imports between the old packages to the current ones, so they are bundled. */
export async function importRelease(directory: string): Promise<typeof current> {
  const archive = execFileSync('git', ['archive', RELEASE, 'libs/storage/src', 'libs/queue/src'], { cwd: ROOT, maxBuffer: 2 ** 26 });
  execFileSync('tar', ['-x', '-C', directory], { input: archive });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  const paths = { '@orchd/storage': ['./libs/storage/src/index.ts'], '@orchd/storage/*': ['./libs/storage/src/*.ts'] };
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions: { paths, experimentalDecorators: true } }));
  const flags = ['--bundle', '--packages=external', '--platform=node', '--format=esm', '--outfile=release.mjs', '--log-level=error'];
  execFileSync(join(ROOT, 'node_modules/.bin/esbuild'), ['libs/queue/src/standalone/index.ts', ...flags], { cwd: directory });
  return (await import(join(directory, 'release.mjs'))) as typeof current;
}

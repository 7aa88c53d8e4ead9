// Earlier releases, which are built from the history of this repository.
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type * as current from 'orchd';
import type { createStorage } from 'orchd/storage';
import { byTier } from '../../libs/storage/src/testing/tier.fixture.js';
import type { Need } from './describe-with.js';

/** Every release, oldest first. The upgrade tests and the comparison with the last release follow this list. */
const COMMITS = {
  '0.1.0': '8cce19e',
  '0.2.0': '426c20e',
  '0.3.0': 'e3eb9f7',
  '0.4.0': 'f4bfb7b',
  '0.5.0': 'fcfe8fe',
  '0.6.0': '413111a',
  '0.7.0': '20dcc99',
  '0.8.0': 'e77c12a',
  '0.9.0': '58fa580',
  '0.10.0': '90303b3',
  '0.11.0': '63f830b',
  '0.12.0': '61e6d92',
  '0.13.0': 'f790800',
  '1.0.0': '994fd2f',
  '1.1.0': '8897259b',
};
const ROOT = join(import.meta.dirname, '../..');
const ENTRY = `export * from './libs/queue/src/standalone/index.ts'; export { createStorage } from './libs/storage/src/storage.factory.ts';`;
export const PATHS = {
  '@orchd/*': ['./libs/*/src/index.ts'],
  '@orchd/storage/*': ['./libs/storage/src/*', './libs/storage/src/adapters/*'],
  '@orchd/queue/*': ['./libs/queue/src/*'],
};

export type Release = keyof typeof COMMITS;
type Exports = typeof current & { createStorage: typeof createStorage };

export const RELEASES = Object.keys(COMMITS) as Release[];
export const LAST_RELEASE = RELEASES.at(-1)!;

export function releasesFrom(first: Release): Release[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}

/** The short tier runs only these releases and the last one, so that it does not grow with each release. */
export function releasesOfTier(first: Release, ...others: Release[]): Release[] {
  return byTier({ short: [first, ...others, LAST_RELEASE], full: releasesFrom(first) });
}

export function historyUpTo(release: Release): Need {
  return {
    name: `the history up to ${COMMITS[release]}`,
    met: spawnSync('git', ['cat-file', '-e', `${COMMITS[release]}^{commit}`], { cwd: ROOT }).status === 0,
    optional: true, // A shallow clone lacks the commit.
  };
}

export function releasedFiles(release: Release, ...directories: string[]): string[] {
  const listed = execFileSync('git', ['ls-tree', '-r', '--name-only', COMMITS[release], ...directories], { cwd: ROOT, encoding: 'utf8' });
  return listed.trim().split('\n');
}

export function readReleasedFile(release: Release, path: string): string {
  return execFileSync('git', ['show', `${COMMITS[release]}:${path}`], { cwd: ROOT, encoding: 'utf8' });
}

/** Writes sources of a release into a directory, from which they can import today's dependencies. */
export function extractRelease(release: Release, directory: string, paths = ['libs/storage/src']): void {
  const archive = execFileSync('git', ['archive', COMMITS[release], ...paths], { cwd: ROOT, maxBuffer: 2 ** 26 });
  execFileSync('tar', ['-x', '-C', directory], { input: archive });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
}

export async function importRelease<Module = Exports>(release: Release, entry = ENTRY): Promise<NoInfer<Module>> {
  return (await import(await buildRelease(release, entry))) as Module;
}

/**
 * Builds a release from 0.4.0 on, unless another test file has done so, and resolves with the path of the bundle. `entry` is the source of a
 * module in the release's root.
 */
export async function buildRelease(release: Release, entry = ENTRY): Promise<string> {
  // A commit never changes, so a bundle stays valid until this file does.
  const recipe = createHash('sha256').update(entry + readFileSync(import.meta.filename, 'utf8'));
  const file = join(ROOT, 'node_modules/.cache/releases', `${release}-${recipe.digest('hex').slice(0, 8)}.mjs`);
  if (!existsSync(file)) await bundle(release, entry, file);
  return file;
}

/** Jest would resolve the imports between the old packages to the current ones, so they are bundled. */
async function bundle(release: Release, entry: string, file: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'orchd-release-'));
  try {
    extractRelease(release, directory, ['libs/storage/src', 'libs/queue/src', 'libs/api/src', 'apps/orchd/src']);
    await compileDecorators(join(directory, 'libs/api/src'));
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions: { paths: PATHS, experimentalDecorators: true } }));
    // Test files run in parallel, so none may see a partly written bundle.
    const draft = `${file}.${process.pid}`;
    const flags = ['--bundle', '--packages=external', '--platform=node', '--format=esm', `--outfile=${draft}`, '--log-level=error'];
    execFileSync(join(ROOT, 'node_modules/.bin/esbuild'), [...flags, '--keep-names'], { cwd: directory, input: entry });
    if (readFileSync(draft, 'utf8').includes(' from "@orchd/')) throw new Error(`${release} imports today's code; add its path to PATHS`);
    renameSync(draft, file);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Nest injects by the metadata of decorators, which esbuild does not emit. */
async function compileDecorators(directory: string): Promise<void> {
  const { transformFileSync } = await import('@swc/core');
  const transform = { legacyDecorator: true, decoratorMetadata: true };
  const jsc = { target: 'es2022', parser: { syntax: 'typescript', decorators: true }, transform } as const;
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    if (name.endsWith('.ts')) writeFileSync(join(directory, name), transformFileSync(join(directory, name), { jsc }).code);
  }
}

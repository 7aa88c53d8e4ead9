// Compiles the workspace, copies the launcher into the service's output, and assembles the published package in dist/.
// Installs and tests pass `--noCheck`, which skips the type checker, and keeps the previous build if nothing has changed.
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { digestOf, digestOfCompiledLibs, LIBS_STAMP } from './build-stamp.mjs';
import { MANUAL_INDEXES } from './package/llms.mjs';
import { root } from './run.mjs';

process.chdir(root);

const TSC = 'node_modules/typescript-7/bin/tsc';
const STAMP = 'node_modules/.cache/orchd/build-stamp';
const PROJECTS = JSON.parse(readFileSync('tsconfig.build.json', 'utf8')).references.map(({ path }) => path);
/** Everything that the build reads must be listed here. */
const INPUTS = [
  ...PROJECTS,
  'scripts',
  ...MANUAL_INDEXES,
  'LICENSE',
  'package.json',
  'package-lock.json',
  'node_modules/.package-lock.json',
  'tsconfig.base.json',
  'tsconfig.build.json',
];
const OUTPUTS = [...PROJECTS.map((project) => join(project, 'dist')), 'dist', 'llms.txt'];

const isChecked = !process.argv.includes('--noCheck');
// A checked build needs more packages than `npm run demo` installs, such as Prettier.
if (!existsSync(TSC) || (isChecked && !existsSync('node_modules/prettier'))) {
  console.error('The build tools are not installed. Run `npm install --include=dev` first.');
  process.exit(1);
}

// The inputs are read first, so that an edit during the build makes it stale.
const inputs = digestOf(INPUTS);
const libs = digestOf(['libs']);
if (isChecked || !existsSync(STAMP) || readFileSync(STAMP, 'utf8') !== inputs + digestOf(OUTPUTS)) {
  // tsc would keep the output of a deleted source file.
  for (const path of OUTPUTS) rmSync(path, { recursive: true, force: true });
  cpSync('apps/orchd/launch', 'apps/orchd/dist', { recursive: true });
  const { status } = spawnSync(process.execPath, [TSC, '-b', 'tsconfig.build.json', ...process.argv.slice(2)], { stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
  // Installs and tests use the checked-in document, so that a stale one fails its test.
  if (isChecked) await import('./openapi.mjs');
  await import('./package.mjs');
  mkdirSync(dirname(STAMP), { recursive: true });
  writeFileSync(STAMP, inputs + digestOf(OUTPUTS));
}
writeFileSync(LIBS_STAMP, libs + digestOfCompiledLibs());

// The examples import `orchd` by name, and npm does not link a package to itself.
const self = join(root, 'node_modules/orchd');
rmSync(self, { force: true });
symlinkSync(root, self, 'junction');

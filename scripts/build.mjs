// Compiles the workspace incrementally, copies the launcher into the service's output, and assembles the published package in dist/.
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, lstatSync, symlinkSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.mjs';

const tsc = join(root, 'node_modules/typescript/bin/tsc');
if (!existsSync(tsc)) {
  console.error('The build tools are not installed. Run `npm install --include=dev` first.');
  process.exit(1);
}

const service = join(root, 'apps/orchd');
cpSync(join(service, 'launch'), join(service, 'dist'), { recursive: true });
// An install passes `--noCheck`, so that users do not wait for the type checker.
const args = [tsc, '-b', 'tsconfig.build.json', ...process.argv.slice(2)];
const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
if (status !== 0) process.exit(status ?? 1);
// Installs and tests pass `--noCheck` and use the checked-in document, so that a stale one fails its test.
if (!process.argv.includes('--noCheck')) await import('./openapi.mjs');
// A clone whose node_modules predates esbuild can still compile.
if (existsSync(join(root, 'node_modules/esbuild'))) await import('./package.mjs');
// The examples import `orchd` by name, and npm does not link a package to itself.
const self = join(root, 'node_modules/orchd');
// In some versions of Node 24, `rmSync` rejects a link to a directory.
if (lstatSync(self, { throwIfNoEntry: false })) unlinkSync(self);
symlinkSync(root, self, 'junction');

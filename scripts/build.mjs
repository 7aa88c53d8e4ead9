// Compiles the workspace incrementally, copies the launcher into the service's output, and assembles the published package in dist/.
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './run.mjs';

const service = join(root, 'apps/orchd');
cpSync(join(service, 'launch'), join(service, 'dist'), { recursive: true });
const tsc = join(root, 'node_modules/typescript/bin/tsc');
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
rmSync(self, { force: true });
symlinkSync(root, self, 'junction');

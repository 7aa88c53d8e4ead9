// Prepares a fresh clone: checks the Node version, installs the packages and builds. It imports no packages, because none may be installed.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { root, run } from './run.mjs';

function checkNodeVersion() {
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const [major, minor] = engines.node.match(/\d+/g).map(Number);
  const [ownMajor, ownMinor] = process.versions.node.split('.').map(Number);
  if (ownMajor > major || (ownMajor === major && ownMinor >= minor)) return;
  console.error(`orchd requires Node ${engines.node}, but this is ${process.version}.`);
  process.exit(1);
}

/** Installs the packages of a directory's lock file, unless they are up to date. */
export async function ensureInstalled(directory) {
  // npm writes this file last, so an interrupted install does not count.
  const marker = join(directory, 'node_modules/.package-lock.json');
  if (existsSync(marker) && statSync(marker).mtimeMs >= statSync(join(directory, 'package-lock.json')).mtimeMs) return;
  console.log(`Installing packages in ${directory}. This can take a minute.`);
  await run('install', 'npm', ['ci', `--prefix=${directory}`, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']);
}

/** Resolves when the workspace is installed and built. Exits with code 1 if that fails. */
export async function ensure() {
  checkNodeVersion();
  await ensureInstalled(root);
  // `npm run types` checks the types.
  await run('build', process.execPath, ['scripts/build.mjs', '--noCheck']);
}

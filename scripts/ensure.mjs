// Prepares a fresh clone: checks the Node version, installs the packages and builds. It imports no packages, because none may be installed.
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { root, run } from './run.mjs';

const readJson = (file) => JSON.parse(readFileSync(file, 'utf8'));

function checkNodeVersion() {
  const { engines } = readJson(join(root, 'package.json'));
  if (parseInt(process.versions.node, 10) >= Number(/\d+/.exec(engines.node)[0])) return;
  console.error(`orchd requires Node ${engines.node}, but this is ${process.version}.`);
  process.exit(1);
}

/**
 * These npm flags select the packages that the build needs: the dependencies of libs/* and apps/*, but not those of the root. apps/orchd
 * lists the build tools for this purpose. Peers are skipped, because Terminus would bring TypeORM.
 */
export const BUILD_ONLY = ['--workspaces', '--legacy-peer-deps'];
export const INSTALL_FLAGS = ['--include=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];

/** Installs the packages of a directory's lock file, unless they are up to date. */
export async function ensureInstalled(directory, { buildOnly = false } = {}) {
  // npm writes this file last, so an interrupted install does not count.
  const marker = join(directory, 'node_modules/.package-lock.json');
  const isCurrent = existsSync(marker) && statSync(marker).mtimeMs >= statSync(join(directory, 'package-lock.json')).mtimeMs;
  if (isCurrent) {
    const { packages } = readJson(marker);
    const { devDependencies } = readJson(join(directory, buildOnly ? 'apps/orchd/package.json' : 'package.json'));
    if (Object.keys(devDependencies).every((name) => `node_modules/${name}` in packages)) return;
    // If this install is interrupted, the next one must not trust a partly written package.
    rmSync(marker);
  }
  console.log(`Installing packages in ${directory}. This can take a minute.`);
  // `npm ci` would delete the packages that are already installed.
  const command = isCurrent ? ['install', '--no-save'] : ['ci', ...(buildOnly ? BUILD_ONLY : [])];
  await run('install', 'npm', [...command, `--prefix=${directory}`, ...INSTALL_FLAGS]);
}

/** Resolves when the workspace is installed and built, or exits with code 1. `buildOnly` skips the packages of tests and checks. */
export async function ensure({ buildOnly = false } = {}) {
  checkNodeVersion();
  await ensureInstalled(root, { buildOnly });
  // `npm run types` checks the types.
  await run('build', process.execPath, ['scripts/build.mjs', '--noCheck']);
}

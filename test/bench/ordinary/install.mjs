import { spawnSync } from 'node:child_process';
import { ensureInstalled } from '../../../scripts/ensure.mjs';
import { run } from '../../../scripts/run.mjs';
import { LEAN_LIBRARIES, RIVALS_DIRECTORY } from './lean-libraries.mjs';

/** Installs the lean queues if `libraries` includes one. Only plainjob may need a compiler. */
export async function installRivals(libraries) {
  if (libraries.some((library) => library in LEAN_LIBRARIES)) await ensureInstalled(RIVALS_DIRECTORY);
  if (libraries.includes('plainjob') && !canOpenSqlite()) {
    console.log('Building better-sqlite3 for plainjob. This can take a few minutes.');
    await run('build better-sqlite3', 'npm', ['rebuild', 'better-sqlite3', `--prefix=${RIVALS_DIRECTORY}`]);
  }
}

/** The native module is missing after an install, which runs no scripts. It may also have been built for another version of Node. */
function canOpenSqlite() {
  return spawnSync(process.execPath, ['-e', "require('better-sqlite3')(':memory:')"], { cwd: RIVALS_DIRECTORY }).status === 0;
}

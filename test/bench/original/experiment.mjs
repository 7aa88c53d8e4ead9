import { freshFolder } from '../lib/folders.mjs';
import { runLoadgen, startOrchd } from '../lib/processes.mjs';

/** The number of clients in the Go prototype's load generator. */
export const CLIENTS = 32;
export const WORKERS = 16;

/** Runs the load generator once against a new service. */
export function runAgainstOrchd(work, orchdFlags, loadFlags) {
  return withOrchd(work, orchdFlags, (orchd) => runLoadgen(orchd.url, ['--clients', CLIENTS, ...loadFlags]));
}

/** Starts a service on a new directory, runs a function with it, and then stops the service and deletes the directory. */
export async function withOrchd(work, orchdFlags, use) {
  const { folder, remove } = freshFolder(work);
  const orchd = await startOrchd(['--data-dir', folder, ...orchdFlags.map(String)]);
  try {
    return await use(orchd);
  } finally {
    await orchd.stop();
    remove();
  }
}

/** Throws unless every job of the run has finished, because the figures would otherwise be meaningless. */
export function complete(result) {
  if (result.exit_code !== 0) throw new Error(`a run exited with code ${result.exit_code}: ${result.remarks}`);
  return result;
}

import { AsyncResource } from 'node:async_hooks';

/** Created at load time, outside of any request or job. Only `newJob` runs in it, so no handler can leave state there. */
const outside = new AsyncResource('orchd');
const newJob = (): AsyncResource => new AsyncResource('orchd.job');

/**
 * Calls `run` in a new async context. It sees neither the `AsyncLocalStorage` store of the request that enqueued the job nor one that an
 * earlier job set with `enterWith`.
 */
export function inFreshContext<T>(run: () => T): T {
  return outside.runInAsyncScope(newJob).runInAsyncScope(run);
}

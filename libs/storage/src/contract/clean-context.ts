import { AsyncResource } from 'node:async_hooks';

/** How Node names the properties in which a resource keeps the `AsyncLocalStorage` stores that it has inherited, before and since Node 24. */
const STORE_PROPERTIES = ['kResourceStore', 'context_frame'];

/** Only `newResource` runs in this context, so no store is ever added to it. */
const outside = new AsyncResource('orchd');
// This module may have been loaded during a request, and Node has no function that leaves all stores at once.
for (const key of Object.getOwnPropertySymbols(outside)) {
  if (STORE_PROPERTIES.includes(key.description ?? '')) Reflect.deleteProperty(outside, key);
}

const newResource = (): AsyncResource => new AsyncResource('orchd.task');

/**
 * Calls `run` in a new async context that has no `AsyncLocalStorage` stores. Timers, connections and promises that `run` creates do not
 * inherit the caller's tenant, trace or request id. The caller keeps its own context when it awaits the result.
 */
export function inCleanContext<T>(run: () => T): T {
  return outside.runInAsyncScope(newResource).runInAsyncScope(run);
}

import type { ContextCallTable } from './delivery.js';
import type { Settler } from './settler.js';

/** Answers the `ContextCalls` of `handler-context.ts`. These functions run in the main thread, wherever the handler runs. */
export function contextCalls(settler: Settler): ContextCallTable {
  return {
    complete: (delivery, completion) => settler.complete(delivery, completion),
  };
}

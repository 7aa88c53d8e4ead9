// Loads a handler module and reports what it declares. This runs in its own thread, because user code may hang or exit while it loads.
import type { HandlerModuleExports, HandlerOptions } from '@orchd/queue';
import { parentPort, workerData } from 'node:worker_threads';

/** The exports of a module in the `--handlers` directory. Each may be a named export or a property of the default export. */
interface ModuleExports extends Partial<HandlerModuleExports> {
  readonly type?: unknown;
  readonly options?: HandlerOptions;
  /** Shorthand for `options.groupLimit`. */
  readonly groupLimit?: unknown;
  readonly default?: unknown;
}

const exported = (await import(workerData as string)) as ModuleExports;
const inner = typeof exported.default === 'object' ? (exported.default as ModuleExports | null) : undefined;
// These are the same places that the worker pool searches for the handler.
const candidates: unknown[] = [exported, exported.default, inner?.default];
const handles = candidates.some(
  (candidate) =>
    (typeof candidate === 'function' && !isClass(candidate)) ||
    typeof (candidate as ModuleExports | null | undefined)?.handle === 'function',
);
const options: unknown = exported.options ?? inner?.options ?? {};
try {
  parentPort!.postMessage({ type: exported.type ?? inner?.type, options, groupLimit: exported.groupLimit ?? inner?.groupLimit, handles });
} catch (error) {
  // A value that cannot be cloned causes a DOMException, which cannot be sent to the parent thread either.
  throw new Error(`its \`type\` or \`options\` contain a value that is not plain data: ${(error as Error).message}`, { cause: error });
}
process.exit();

/** A class cannot be called as a handler. Only classes have a read-only `prototype`. */
function isClass(exported: object): boolean {
  return Object.getOwnPropertyDescriptor(exported, 'prototype')?.writable === false;
}

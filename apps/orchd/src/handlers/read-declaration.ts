import type { HandlerOptions } from '@orchd/queue';
import { inspect } from 'node:util';
import { Worker } from 'node:worker_threads';

export interface Declaration {
  readonly type: string;
  readonly options: HandlerOptions;
}

/** The thread's message is untrusted, because the module can post to the same port. */
type Declared = Partial<Record<keyof Declaration | 'groupLimit' | 'handles', unknown>> | null;

const THREAD = new URL('./declaration.thread.js', import.meta.url);
const LIMIT_MS = 30_000;

/**
 * Reads what a handler module declares. The module is loaded in a short-lived thread, so it cannot harm the service if it throws, exits or
 * never finishes loading. Rejects with a one-line reason.
 */
export async function readDeclaration(module: URL): Promise<Declaration> {
  const worker = new Worker(THREAD, { workerData: module.href, stdout: true, stderr: true });
  // The output is drained so that it cannot fill a buffer. It is not shown, because the handler threads will print it again.
  worker.stdout.resume();
  worker.stderr.resume();
  let limit: NodeJS.Timeout | undefined;
  try {
    const declared = await new Promise<Declared>((resolve, reject) => {
      worker.once('message', resolve);
      worker.once('error', (thrown: unknown) => reject(thrown instanceof Error ? thrown : new Error(`it threw ${inspect(thrown)}`)));
      worker.once('exit', (code) => reject(new Error(`it exited while loading, with code ${code}`)));
      limit = setTimeout(() => reject(new Error(`it did not load within ${LIMIT_MS} ms`)), LIMIT_MS);
    });
    return checked(declared);
  } finally {
    clearTimeout(limit);
    // This is not awaited, because a thread that is blocked in native code may take any time to terminate.
    void worker.terminate();
  }
}

function checked(declared: Declared): Declaration {
  const { type, options, groupLimit, handles } = declared ?? {};
  if (typeof type !== 'string') throw new Error('it does not export a string `type`');
  if (handles !== true) throw new Error('it does not export a function `handle`');
  if (typeof options !== 'object' || options === null) throw new Error('its `options` export is not an object');
  if (groupLimit === undefined) return { type, options };
  if ('groupLimit' in options) throw new Error('it exports `groupLimit` both by itself and in `options`');
  // The registry validates the value.
  return { type, options: { ...options, groupLimit: groupLimit as number } };
}

import { isNativeError } from 'node:util/types';
import { warnOnce, type ContextPort } from './context-port.js';

/** Warns if a result looks like a failure. The error's message and the response's URL are left out, because they can contain secrets. */
export function warnIfFailure(port: ContextPort, result: unknown, isBatch = false): void {
  if (typeof result !== 'object' || result === null) return;
  try {
    const isError = isNativeError(result) || result instanceof Error;
    // The tag also matches other implementations of fetch, and does not make Node load its own.
    const status = Reflect.get(result, Symbol.toStringTag) === 'Response' ? Number((result as Response).status) : 0;
    if (isError || status >= 400) {
      const problem = `its handler returned ${isError ? 'an error' : `a response with status ${status}`}, which counts as success`;
      // Throwing would also repeat the jobs of the batch that have succeeded.
      const remedy = isBatch ? "return an Error as this job's result" : 'throw an error';
      warnOnce(
        port,
        isError ? 'returned error' : 'returned response',
        `${problem}. If the job should fail and is safe to retry, ${remedy}`,
      );
    }
  } catch {
    // A getter or a proxy that throws must not fail a job whose work is done.
  }
}

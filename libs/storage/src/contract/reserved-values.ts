// The saved values that a storage acts on. Their rules are R40 and R41 in docs/reference/semantics.md.
import { OrchdError } from './errors.js';

/** `redrive` saves this value on a job that has saved values. Its text is `<epoch> <wallMs>` (R40). */
export const RETRIED_VALUE = 'orchd:retried';

/** A worker saves this value, with an empty text, on a job that has to clean up if it is cancelled (R41). */
export const CLEAN_UP_VALUE = 'orchd:cleanup';

/** Creates the error with which `redrive` rejects a cancelled job that has a `cleanUp`. */
export function jobWasCleanedUp(id: string): OrchdError {
  return new OrchdError('conflict', `job ${id} cannot be retried, because its clean-up may have undone its steps. Start it over instead`);
}

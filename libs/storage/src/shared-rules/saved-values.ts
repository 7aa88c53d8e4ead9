// What the storages share about saved values. The rules are R23, R26, R40 and R41 in docs/internals/rules.md.
import { fitsSavedValue } from '../contract/checks/arguments.js';
import { OrchdError } from '../contract/errors.js';
import { LIMITS } from '../contract/job-record.js';
import { ownString } from '../runtime/own-string.js';
import type { SavedValue } from '../contract/storage-types.js';

/** A page takes no further value once it has this size. */
export const SAVED_PAGE_BYTES = 1024 * 1024;
/** How much of a value `saved` returns if the value exceeds `maxBytes`. */
export const SAVED_START_CHARS = 2000;
/** A batch of deletions takes no further job once it has moved results of this size to their parents (R23). */
export const MOVED_BYTES = 8 * 1024 * 1024;

/** `redrive` saves this value on a job that has saved values. Its text is `<epoch> <wallMs>` (R40). */
export const RETRIED_VALUE = 'orchd:retried';

/** A worker saves this value, with an empty text, on a job that has to clean up if it is cancelled (R41). */
export const CLEAN_UP_VALUE = 'orchd:cleanup';

/** Shortens a step whose whole value has this size, without splitting a surrogate pair. */
export function startOfStep(step: SavedValue, bytes: number): SavedValue {
  const start = step.text!.slice(0, SAVED_START_CHARS + 1);
  return { ...step, text: ownString(start.isWellFormed() ? start : start.slice(0, -1)), omitted: true, bytes };
}

/** Returns true for an outcome that holds the large result of a deleted child (R23). */
export function isMovedResult({ state, text }: SavedValue): boolean {
  return state === 'done' && !fitsSavedValue(text ?? '');
}

/** Returns true if `saved` omits the results that have moved to the parent, as it does those that are still in a child (R23). */
export function omitsMovedResults(maxBytes: number): boolean {
  return maxBytes <= LIMITS.savedBytes;
}

/** Creates the error with which `redrive` rejects a cancelled job that has a `cleanUp`. */
export function jobWasCleanedUp(id: string): OrchdError {
  const copy = 'Starting it over repeats every step, including those that were not undone';
  return new OrchdError('conflict', `job ${id} cannot be retried, because its clean-up may have undone its steps. ${copy}`);
}

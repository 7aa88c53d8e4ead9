/** V8 copies a shorter substring by itself. */
const MIN_SLICE_LENGTH = 13;

/**
 * Returns an equal string that shares no memory with another. In V8, a substring keeps the whole original alive, so a stored link would
 * keep the page in which it was found. Joining two parts is much faster than `structuredClone`.
 */
export function ownString(text: string): string {
  return text.length < MIN_SLICE_LENGTH ? text : [text[0], text.slice(1)].join('');
}

/** A reply with many jobs stops after the one that reaches this size. Redis has a lower limit of its own. */
export const REPLY_BYTES = 16 * 2 ** 20;

/** Whether a server may have cut the reply. A character takes up to three bytes there. */
export function mayBeFull(jobs: Iterable<{ readonly payload?: unknown; readonly result?: unknown }>): boolean {
  const lengthOf = (text: unknown): number => (typeof text === 'string' ? text.length : 0);
  let length = 0;
  for (const { payload, result } of jobs) length += lengthOf(payload) + lengthOf(result);
  return 3 * length >= REPLY_BYTES;
}

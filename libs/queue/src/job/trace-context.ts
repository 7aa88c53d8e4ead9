import { LIMITS, type JobMeta } from '@orchd/storage/core';

/** The names that `meta` accepts. */
const NAME = /^[A-Za-z][A-Za-z0-9_.:-]{0,63}$/;
/** These headers are lists, which stay valid without some of their entries. */
const LISTS = ['tracestate', 'baggage'];
/** W3C Trace Context, section 3.3.1.5: longer entries are removed first. */
const LONG_ENTRY = 128;

/**
 * Adds the headers of a trace context, such as `traceparent`, to a job's `meta`. Tracing must never make a valid request invalid, so a header
 * that does not fit loses entries if it is a list, and is omitted otherwise. Earlier headers take precedence.
 *
 * @param reserved how many entries must stay free
 */
export function withTraceContext(meta: JobMeta | undefined, headers: Readonly<Record<string, string>>, reserved = 0): JobMeta | undefined {
  // Invalid metadata is left for the storage to reject.
  if (meta !== undefined && Object.prototype.toString.call(meta) !== '[object Object]') return meta;
  const merged = { ...meta };
  let size = Object.values(merged).filter((value) => value !== undefined).length;
  for (const [name, whole] of Object.entries(headers)) {
    const value = whole.length <= LIMITS.metaValue ? whole : shortened(name, whole);
    if (value === null || !NAME.test(name)) continue;
    if (merged[name] === undefined) {
      if (size + reserved >= LIMITS.metaEntries) continue;
      size++;
    }
    merged[name] = value;
  }
  return size === 0 ? meta : merged;
}

/** Removes whole entries from the end of a list until it fits. Returns null if nothing is left, or if the header is not a list. */
function shortened(name: string, value: string): string | null {
  if (!LISTS.includes(name)) return null;
  const entries = value.split(',').flatMap((entry) => entry.trim() || []);
  let excess = entries.join().length - LIMITS.metaValue;
  for (const longerThan of [LONG_ENTRY, 0]) {
    for (let i = entries.length - 1; i >= 0 && excess > 0; i--) {
      if (entries[i]!.length > longerThan) excess -= entries.splice(i, 1)[0]!.length + 1;
    }
  }
  return entries.join() || null;
}

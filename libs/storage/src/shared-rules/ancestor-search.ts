/*
 * A new child in a group marks the ancestors that keep a slot in that group (R19). To keep that search short in a long chain of jobs, the
 * storages cache summaries. The summary of a job lists the groups in which that job or an ancestor has `keepSlot` and no mark yet.
 *
 * A search stops at a summary that lacks its group. Marks are permanent and a job never gains an ancestor, so an outdated summary can only
 * list too many groups. The search then continues as if there were none.
 */

/** A search reads no summary for this many ancestors, so that ordinary workflows do not pay for the cache. Summaries are this far apart. */
export const SUMMARY_STRIDE = 8;

/** A search that visits this many ancestors writes a summary for every stride but the last. A shorter one can stop in its own group. */
export const LONG_SEARCH = 2 * SUMMARY_STRIDE;

/** No summary lists more groups, because the size of the cache would otherwise grow with the square of a chain's length. */
export const MAX_SUMMARY_GROUPS = 100;

/** How long a server keeps a summary. */
export const SUMMARY_TTL_MS = 86_400_000;

// The order within a priority, which lets a workflow wait in each line only once (R10).

/** Within a priority, a higher rank goes first, and each rank is first in, first out. */
export const RANK = {
  /** A job that has no other rank, including one that is due after a sleep or a backoff. */
  ordinary: 0,
  /** A new child of a running parent. */
  child: 1,
  /**
   * A new grandchild of a job without a parent. A deeper descendant has this rank only with `keepSlot`, so a chain cannot starve its line.
   */
  grandchild: 2,
  /** A job whose wait for a signal or for its children has been satisfied or has timed out. */
  continued: 3,
  /** A job that was sent to the front of a wait queue (R36). In this rank, the latest job goes first. */
  front: 4,
} as const;

/**
 * After this many starts, neither a job nor its new children go first, unless they have `keepSlot`. That bounds how often a loop can pass
 * other jobs. Every delivery counts, including one that only polls for a concurrent wait.
 */
export const MAX_LEADING_STARTS = 15;

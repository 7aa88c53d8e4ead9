/** The ready jobs of one type in one queue. */
export interface Backlog {
  readonly queue: string;
  readonly type: string;
  readonly ready: number;
  /** When the oldest of these jobs became due, in epoch milliseconds. */
  readonly oldestAt: number;
  /** True if only part of the queue was counted, so there may be more jobs of this type. */
  readonly hasMore: boolean;
}

/** Merges partial counts into one entry per queue and type, sorted by queue and then by type. */
export function sumBacklogs(parts: Iterable<Backlog>): Backlog[] {
  const sums = new Map<string, Backlog>();
  for (const part of parts) {
    const key = `${part.queue} ${part.type}`;
    const sum = sums.get(key);
    if (sum === undefined) sums.set(key, part);
    else {
      const oldestAt = Math.min(sum.oldestAt, part.oldestAt);
      sums.set(key, { ...sum, ready: sum.ready + part.ready, oldestAt, hasMore: sum.hasMore || part.hasMore });
    }
  }
  return [...sums].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, sum]) => sum);
}

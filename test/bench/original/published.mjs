/**
 * The figures that the Go prototype published. It ran simulated jobs over HTTP on loopback, with two virtual CPUs. The experiments here use
 * the same numbers of jobs and the same durations.
 */
export const PUBLISHED = {
  /** Jobs per second by number of workers, for 2,000 jobs of 20 ms. */
  throughput: { 1: 48.1, 4: 192.0, 16: 758.3, 64: 2830.6 },
  /** The percentage of 2,000 jobs that completed when 20% of the attempts failed. */
  retries: { off: { completionPct: 80.6 }, on: { completionPct: 99.9, retried: 510 } },
  /** 1,000 jobs, where 1% of the attempts hung. */
  healthCheck: { off: { completionPct: 98.7 }, on: { completionPct: 100, requeued: 9, totalS: 1.7 } },
  /** The seconds until the last of 2,000 jobs from 32 clients was accepted, and until it was done. */
  durability: {
    memory: { submitS: 0.2, totalS: 2.64 },
    never: { submitS: 0.21, totalS: 2.66 },
    always: { submitS: 1.09, totalS: 3.02 },
  },
  /** The service was killed after this many of 3,000 jobs of 30 ms had been accepted. */
  crash: { acceptedBefore: 704, lost: 0, done: 3000 },
};

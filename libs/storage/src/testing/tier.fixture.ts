/** Chooses how much a randomized test repeats. `npm run test:all` selects the full tier, and every other command the short one. */
export function byTier<T>({ short, full }: { short: T; full: T }): T {
  return process.env.ORCHD_TEST_TIER === 'full' ? full : short;
}

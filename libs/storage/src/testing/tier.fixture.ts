import { expect } from '@jest/globals';
import { hash } from 'node:crypto';
import { basename } from 'node:path';

/** Chooses how much a randomized test repeats. `npm run test:all` selects the full tier, and every other command the short one. */
export function byTier<T>({ short, full }: { short: T; full: T }): T {
  return process.env.ORCHD_TEST_TIER === 'full' ? full : short;
}

/**
 * Selects the storages or modes in which a test is repeated. The full tier gets all of them. The short tier gets one, which depends on the
 * seed and the test's file, so that the files of one run use different ones.
 */
export function repeatsOfTier<const T>(repeats: readonly T[]): T[] {
  const key = [process.env.ORCHD_TEST_SEED, basename(expect.getState().testPath!), ...repeats].join();
  return byTier({ short: [repeats[hash('sha256', key, 'buffer').readUInt32BE() % repeats.length]!], full: [...repeats] });
}

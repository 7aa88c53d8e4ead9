import { WALKS } from './chapters/walk.js';
import { describeChapters } from './describe-storage-adapter.js';
import type { StorageFixtureFactory } from './storage-fixture.js';
import { byTier } from './tier.fixture.js';

/** The short tier keeps only the last seed, which is the commit's. Seeds that were requested explicitly all run. */
export function seedsOfTier<T>(seeds: readonly T[]): readonly T[] {
  return process.env.ORCHD_KIT_SEED === undefined ? byTier({ short: seeds.slice(-1), full: seeds }) : seeds;
}

export function describeWalks(factory: StorageFixtureFactory): void {
  const walks = WALKS.map((walk) => ({ ...walk, cases: seedsOfTier(walk.cases) }));
  describeChapters(walks, factory);
}
